public import Primitives

/// The order in which readers get events: those of one process by their counters, so that one counter per
/// process describes a reader's progress on every node.
extension EventGossip {
    func recordIndex(of stream: EventStream) -> Int? { records.firstIndex { $0.stream == stream } }

    /// Returns the index of a stream's record, which it creates if necessary.
    mutating func track(_ stream: EventStream, at now: Instant) -> Int {
        if let index = recordIndex(of: stream) { return index }
        let index: Int = records.firstIndex { $0.stream > stream } ?? records.count
        records.insert(StreamRecord(stream, at: now), at: index)
        return index
    }

    func hasSpace(for stream: EventStream) -> Bool {
        records.count < EventOptions.maxStreams || recordIndex(of: stream) != nil
    }

    /// Returns the oldest tracked process of an origin, if earlier ones may have been forgotten.
    func horizon(of origin: NodeID) -> EventStream? {
        guard let first = records.firstIndex(where: { $0.stream.origin == origin }) else { return nil }
        let last: Int = first + EventOptions.maxProcesses - 1
        return last < records.count && records[last].stream.origin == origin ? records[first].stream : nil
    }

    /// Returns whether a stream is older than the tracked processes of its origin.
    func isStale(_ stream: EventStream) -> Bool { horizon(of: stream.origin).map { stream < $0 } ?? false }

    /// Records the arrival of the newest stored event, and releases it to readers unless earlier ones are
    /// awaited.
    mutating func recordArrival(of id: EventID, at now: Instant) {
        let index: Int = track(id.stream, at: now)
        if id.counter < records[index].highest { records[index].lastRepair = now }
        records[index].lastArrival = now
        records[index].highest = max(records[index].highest, id.counter)
        if let skipped = records[index].seen.formUnion(id.counter...id.counter) {
            counters.skipped += skipped.upperBound - skipped.lowerBound + 1
            records[index].abandoned.formUnion(skipped)
            records[index].lastLossPosition = lastPosition + 1
        }
        if id.counter <= records[index].settled {
            // The event is no longer awaited. It goes before its successors.
            lastPosition += 1
            let successors: [UInt64] = entries.map(\.event)
                .filter { $0.id.stream == id.stream && $0.id.counter > id.counter && $0.position > 0 }
                .map(\.position)
            entries[entries.count - 1].event.position = successors.min() ?? lastPosition
        }
        settle(index, through: records[index].settled)
    }

    /// Learns from a peer's digest which events exist, so that their loss is noticed without a later event.
    mutating func expectEvents(in digest: EventDigest, at now: Instant) {
        for (stream, seen) in digest.streams where stream != localStream {
            guard let highest = seen.ranges.last?.upperBound,
                recordIndex(of: stream) != nil
                    || origins.contains(stream.origin) && !isStale(stream) && hasSpace(for: stream)
            else { continue }
            let index: Int = track(stream, at: now)
            records[index].highest = max(records[index].highest, highest)
        }
    }

    /// Awaits the events of an earlier process of this node, of which no running node may know.
    public mutating func expectEvents(through id: EventID, at now: Instant) {
        let index: Int = track(id.stream, at: now)
        records[index].highest = max(records[index].highest, id.counter)
    }

    /// Stops waiting for the events that anti-entropy does not bring.
    mutating func abandonMissingEvents(at now: Instant) {
        let repairing: [EventStream] = records.filter { record in
            record.lastRepair.map { now - $0 < EventOptions.repairTimeout } ?? false
        }.map(\.stream)
        for index in records.indices {
            guard let missing = records[index].firstMissing else { continue }
            guard let wait = records[index].wait, wait.missing == missing else {
                records[index].wait = StreamRecord.Wait(
                    missing: missing, highest: records[index].highest, since: now)
                continue
            }
            // Peers repair the oldest events first, so this stream's turn may come after that of others.
            let isQueued: Bool = repairing.contains { $0 != records[index].stream }
            guard now - wait.since >= (isQueued ? EventOptions.maxRepairWait : EventOptions.repairTimeout)
            else { continue }
            let limit: UInt64 = repairing.isEmpty ? wait.highest : missing.upperBound
            while let lost = records[index].firstMissing, lost.lowerBound <= limit {
                let end: UInt64 = min(lost.upperBound, limit)
                lastPosition += 1
                records[index].abandoned.formUnion(lost.lowerBound...end)
                records[index].lastLossPosition = lastPosition
                settle(index, through: end)
            }
        }
    }

    /// Releases a stream's events up to `counter` to readers, and those that follow without a hole.
    private mutating func settle(_ index: Int, through counter: UInt64) {
        let (stream, before): (EventStream, UInt64) = (records[index].stream, records[index].settled)
        let settled: UInt64 =
            records[index].seen.ranges.first { $0.contains(counter + 1) }?.upperBound ?? counter
        guard settled > before else { return }
        records[index].settled = settled
        var released: [(counter: UInt64, entry: Int)] = []
        for entry in entries.indices where entries[entry].event.position == 0 {
            let id: EventID = entries[entry].event.id
            if id.stream == stream, id.counter <= settled { released.append((id.counter, entry)) }
        }
        for (_, entry) in released.sorted(by: <) {
            lastPosition += 1
            entries[entry].event.position = lastPosition
        }
    }

    /// Forgets one stream without stored or awaited events: the oldest of an origin that has too many, or
    /// that of a former member after the longest TTL.
    mutating func forgetOldStream(at now: Instant) {
        let obsolete: Int? = records.indices.first { index in
            let (stream, beyond): (EventStream, Int) = (
                records[index].stream, index + EventOptions.maxProcesses
            )
            let isSurplus: Bool =
                beyond < records.count && records[beyond].stream.origin == stream.origin
                && horizon(of: stream.origin) == stream
            let hasLeft: Bool =
                !origins.contains(stream.origin) && now - records[index].lastArrival > EventOptions.maxTTL
            return (isSurplus || hasLeft) && stream != localStream && records[index].firstMissing == nil
                && !entries.contains { $0.event.id.stream == stream }
        }
        if let obsolete { records.remove(at: obsolete) }
    }
}

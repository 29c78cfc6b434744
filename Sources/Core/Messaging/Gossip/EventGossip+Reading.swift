public import Primitives

/// The events and gaps that follow a cursor.
public struct EventPage: Sendable {
    /// An element of a page.
    public enum Item: Equatable, Sendable {
        case event(Event)
        /// Events of this origin were evicted, have expired unread, or have never arrived.
        case gap(origin: NodeID)
    }

    /// The items, each with the cursor after it.
    public internal(set) var items: [(item: Item, cursor: EventCursor)] = []
    /// The cursor after the page. It also passes the events of other topics.
    public internal(set) var cursor: EventCursor
    /// Whether the limit has cut the page short.
    public internal(set) var hasMore: Bool = false

    fileprivate mutating func appendGap(of origin: NodeID) {
        if items.last?.item == .gap(origin: origin) { items.removeLast() }
        items.append((.gap(origin: origin), cursor))
    }
}

extension EventGossip {
    /// Returns at most `limit` events after a cursor, and the gaps between them.
    ///
    /// - Parameter topic: The topic to match, or nil for all topics.
    public func read(topic: String?, after cursor: EventCursor, limit: Int, at now: Instant) -> EventPage {
        var page: EventPage = EventPage(cursor: cursor)
        reconcile(&page)
        let unread: [Event] = entries.lazy.map(\.event)
            .filter { $0.position > 0 && $0.id.counter > cursor.counters[$0.id.stream] ?? 0 }
            .sorted { ($0.position, $0.id.counter) < ($1.position, $1.id.counter) }
        var remaining: Int = limit
        for event in unread {
            guard remaining > 0 else {
                page.hasMore = true
                return page
            }
            pass(event.id.stream, through: event.id.counter - 1, topic: topic, at: now, in: &page)
            page.cursor.counters[event.id.stream] = event.id.counter
            guard topic == nil || event.topic == topic else { continue }
            page.items.append((.event(event), page.cursor))
            remaining -= 1
        }
        for record in records {
            pass(record.stream, through: record.settled, topic: topic, at: now, in: &page)
        }
        if records.allSatisfy({ $0.settled > 0 }) { page.cursor.isStarting = false }
        return page
    }

    /// Returns the cursor after an event, and whether this node can tell which events precede it.
    ///
    /// An ID is exact only for the events of its own process. For the others, this node's order decides.
    public func cursor(after id: EventID) -> (cursor: EventCursor, isKnown: Bool) {
        var cursor: EventCursor = EventCursor()
        cursor.isStarting = recordIndex(of: id.stream) == nil
        guard let position = event(id)?.position, position > 0 else {
            cursor.counters[id.stream] = id.counter
            return (cursor, records.map(\.stream) == [id.stream])
        }
        let released: [EventStream: [Event]] = Dictionary(
            grouping: stored.filter { $0.position > 0 }, by: \.id.stream)
        for record in records {
            let events: [Event] = released[record.stream] ?? []
            cursor.counters[record.stream] =
                record.lastLossPosition > position
                ? events.filter { $0.position <= position }.map(\.id.counter).max() ?? 0
                : events.filter { $0.position > position }.map { $0.id.counter - 1 }.min() ?? record.settled
        }
        cursor.counters[id.stream] = id.counter
        return (cursor, true)
    }

    /// Moves the cursor over events that are not stored, and adds a gap if the reader would have got one.
    private func pass(
        _ stream: EventStream, through last: UInt64, topic: String?, at now: Instant, in page: inout EventPage
    ) {
        let passed: UInt64 = page.cursor.counters[stream] ?? 0
        guard passed < last, let index = recordIndex(of: stream) else { return }
        page.cursor.counters[stream] = last
        let range: ClosedRange<UInt64> = (passed + 1)...last
        let isStarting: Bool = page.cursor.isStarting
        let wasDropped: Bool = records[index].losses(of: topic).contains {
            (!isStarting || $0.evictedUntil > now) && $0.counters.overlaps(range)
        }
        // Unless the stores are full, the events that no peer could send have expired.
        let wasAbandoned: Bool = (!isStarting || isFull) && records[index].abandoned.overlaps(range)
        if wasDropped || wasAbandoned { page.appendGap(of: stream.origin) }
    }

    /// Removes forgotten processes from the cursor, and adds a gap if the reader may not have finished them.
    private func reconcile(_ page: inout EventPage) {
        let isLong: Bool = page.cursor.counters.count > EventCursor.pruningThreshold
        page.cursor.counters = page.cursor.counters.filter { stream, _ in
            recordIndex(of: stream) != nil || !isLong && !isStale(stream)
        }
        guard !page.cursor.isStarting else { return }
        for record in records where page.cursor.counters[record.stream] == nil {
            // After a restart of all nodes, only the reader knows the earlier process.
            let followsUnknown: Bool = page.cursor.counters.keys.contains {
                $0.origin == record.stream.origin && $0 < record.stream && recordIndex(of: $0) == nil
            }
            let isFirst: Bool =
                records.first { $0.stream.origin == record.stream.origin }?.stream == record.stream
            guard isFirst && followsUnknown || horizon(of: record.stream.origin) == record.stream else {
                continue
            }
            page.cursor.counters[record.stream] = 0
            page.appendGap(of: record.stream.origin)
        }
    }

    private var isFull: Bool {
        entries.count >= options.maxEvents || storedBytes + EventOptions.maxBodyBytes > options.maxBytes
    }
}

// Snapshots that a node fetches from another in chunks, as the production transport does.

import Consensus
import Primitives
import Replication

extension Simulation {
    /// The bit that distinguishes a chunk request from other peer requests.
    private static var fetchBit: UInt64 { 1 << 63 }
    private static var chunkTimeout: Int64 { 30_000_000_000 }

    func fetch(_ id: UInt64, _ reference: SnapshotReference, from source: NodeID, _ node: SimulatedNode) {
        let target = Int(source.rawValue) - 1
        guard nodes.indices.contains(target) else { return }
        var state = FetchState(
            node: node.index, incarnation: node.incarnation, id: id, source: target,
            index: reference.position.index.rawValue,
            term: reference.position.term.rawValue)
        state.isOpen = true
        var slot = network.fetches.firstIndex { !$0.isOpen }
        if let slot {
            state.generation = network.fetches[slot].generation + 1
            network.fetches[slot] = state
        } else {
            state.generation = 1
            slot = network.fetches.count
            network.fetches.append(state)
        }
        requestChunk(slot ?? 0)
    }

    func cancelFetch(_ id: UInt64, of node: SimulatedNode) {
        for slot in network.fetches.indices {
            let state = network.fetches[slot]
            if state.isOpen, state.node == node.index, state.incarnation == node.incarnation, state.id == id {
                network.fetches[slot].isOpen = false
            }
        }
    }

    /// Requests the next chunk.
    private func requestChunk(_ slot: Int) {
        network.fetches[slot].attempt += 1
        let state = network.fetches[slot]
        let link = network.linkIndex(state.node, state.source)
        let source = nodes[state.source]
        func fail(after span: Int64) {
            queue.add(
                .fetchFailed(fetch: Int32(slot), generation: state.generation, attempt: state.attempt),
                at: time + span)
        }
        fail(after: Self.chunkTimeout)
        if network.isCut(state.node, state.source) || (source.isPoweredOff && !source.isAlive) {
            return fail(after: 1_000_000_000)
        }
        guard source.isAlive else { return fail(after: 1_000_000) }
        let (loss, failures) = (network.dropsMessage(on: link), network.plan.fetchFailures)
        if loss || (failures > 0 && network.links[link].random.happens(failures)) {
            if isObserved {
                emit(.lost(Transmission(from: state.node, to: state.source, number: state.id, kind: .part)))
            }
            return fail(after: network.links[link].random.duration(.zero, .seconds(1)).nanoseconds)
        }
        transmit(.chunkRequest(fetch: Int32(slot), generation: state.generation), on: link)
    }

    private func transmit(_ event: ScheduledEvent, bytes: Int = 0, on link: Int) {
        let arrival =
            network.arrivalTime(on: link, at: time) + network.transferDelay(bytes, on: link, at: time)
        if network.links[link].clogs > 0 {
            network.links[link].held.append(event)
        } else {
            queue.add(event, at: arrival)
        }
    }

    func receiveChunkRequest(_ slot: Int, _ generation: Int32) {
        let state = network.fetches[slot]
        guard state.isOpen, state.generation == generation else { return }
        let source = nodes[state.source]
        guard source.isAlive, !network.isCut(state.node, state.source) else { return }
        let request = Self.fetchBit | UInt64(slot) << 32 | UInt64(UInt32(bitPattern: generation))
        let position = LogPosition(index: LogIndex(state.index), term: Term(state.term))
        deliver(
            .serve(
                PeerRequestID(request), position, offset: state.offset, count: UInt64(plan.knobs.fetchChunk)),
            to: source)
    }

    /// Sends a chunk that the source node has read.
    func sendChunk(_ request: PeerRequestID, offset: UInt64, _ bytes: [UInt8]?, total: UInt64) {
        let slot = Int((request.rawValue & ~Self.fetchBit) >> 32)
        let generation = Int32(truncatingIfNeeded: request.rawValue & 0xffff_ffff)
        guard network.fetches.indices.contains(slot) else { return }
        let state = network.fetches[slot]
        guard state.isOpen, state.generation == generation else { return }
        let link = network.linkIndex(state.source, state.node)
        let failures = network.plan.fetchFailures
        if network.dropsMessage(on: link) || (failures > 0 && network.links[link].random.happens(failures)) {
            if isObserved {
                emit(.lost(Transmission(from: state.source, to: state.node, number: state.id, kind: .part)))
            }
            // For half of the lost chunks, the fetch fails quickly. For the others it has to time out.
            guard network.links[link].random.coinFlip() else { return }
            return queue.add(
                .fetchFailed(fetch: Int32(slot), generation: generation, attempt: state.attempt),
                at: network.arrivalTime(on: link, at: time))
        }
        network.fetches[slot].chunk = (bytes, offset, total)
        transmit(.chunk(fetch: Int32(slot), generation: generation), bytes: bytes?.count ?? 0, on: link)
    }

    func receiveChunk(_ slot: Int, _ generation: Int32) {
        let state = network.fetches[slot]
        guard state.isOpen, state.generation == generation, let chunk = state.chunk else { return }
        network.fetches[slot].chunk = nil
        guard !network.isCut(state.source, state.node) else { return }
        let node = nodes[state.node]
        guard node.isAlive, node.incarnation == state.incarnation else {
            return network.fetches[slot].isOpen = false
        }
        // Fail if the snapshot was not found, the offset is wrong, or the file has been replaced.
        guard let bytes = chunk.bytes, !bytes.isEmpty, chunk.offset == state.offset,
            state.total == nil || state.total == chunk.total
        else { return failFetch(slot) }
        hash.add(bytes.count << 32 ^ slot)
        network.fetches[slot].total = chunk.total
        network.fetches[slot].offset += UInt64(bytes.count)
        let isLast = network.fetches[slot].offset >= chunk.total
        if isLast { network.fetches[slot].isOpen = false } else { requestChunk(slot) }
        deliver(
            .event(.fetched(id: state.id, offset: state.offset, bytes: bytes, isLast: isLast)), to: node)
    }

    func failFetch(_ slot: Int) {
        let state = network.fetches[slot]
        network.fetches[slot].isOpen = false
        let node = nodes[state.node]
        guard node.isAlive, node.incarnation == state.incarnation else { return }
        deliver(.event(.fetchFailed(id: state.id)), to: node)
    }

    /// Cancels the snapshot fetches of a process that has ended. Other nodes' fetches from that process fail
    /// promptly, unless its machine lost power.
    func closeFetches(of node: SimulatedNode) {
        for slot in network.fetches.indices where network.fetches[slot].isOpen {
            let state = network.fetches[slot]
            if state.node == node.index {
                network.fetches[slot].isOpen = false
            } else if state.source == node.index, !node.isPoweredOff {
                queue.add(
                    .fetchFailed(fetch: Int32(slot), generation: state.generation, attempt: state.attempt),
                    at: time + 1_000_000)
            }
        }
    }
}

// Handles requests that wait in the state machine, such as for a lock, as the production event loop does.

import Primitives
import Replication
import Store

extension Simulation {
    /// The request token used for a write that no client is waiting for.
    static var noClientToken: UInt64 { .max }

    /// Handles the outcome of a request whose command was applied or whose wait has ended.
    func finish(_ token: UInt64, _ id: RequestID, _ outcome: Outcome, _ node: SimulatedNode) {
        guard token != Self.noClientToken else { return }
        let number = Int(token)
        if operations[number].returned != nil {
            node.pendingOperations.removeAll { $0 == Int32(number) }
            // The client has disconnected, so release what it acquired, unless it can retry with an
            // idempotency key.
            if operations[number].idempotencyKey == nil,
                let event = abandonEvent(of: id, node, node.clock.now(time), node.clock.wall(time))
            {
                deliver(.event(event), to: node)
            }
            return
        }
        switch outcome {
        case .coordinated(let result) where result.isWaiting: park(number, under: id, node)
        case .replayed(let first, let original) where first.isWaiting: park(number, under: original, node)
        default: respond(call: token, .written(outcome), node)
        }
    }

    /// Makes a client operation wait for the outcome of request `id`, which is queued in the state machine
    /// (for a lock, for example). If the operation is a retry, `id` is the original request.
    private func park(_ number: Int, under id: RequestID, _ node: SimulatedNode) {
        operations[number].awaitedRequest = id
        node.parked[id, default: []].append(UInt64(number))
    }

    /// Completes the client operations that were waiting for the request `id`, now that it has an outcome.
    func settle(_ id: RequestID, _ outcome: Outcome, _ node: SimulatedNode) {
        guard !node.parked.isEmpty, let tokens = node.parked.removeValue(forKey: id) else { return }
        for token in tokens {
            let isRetry = operations[Int(token)].requestID != id
            finish(token, id, isRetry ? .replayed(outcome, original: id) : outcome, node)
        }
    }

    /// Rechecks the waiting requests after a snapshot replaced the state, because this node missed the
    /// outcomes of the entries that the snapshot covers.
    func recheckParkedRequests(_ node: SimulatedNode) {
        for (id, _) in node.parked.sorted(by: { $0.value[0] < $1.value[0] }) {
            switch node.core?.replica.keyspace.lockOutcome(of: id) {
            case .waiting: continue
            case .granted(let grant): settle(id, .coordinated(.lock(.granted(grant))), node)
            default:
                for token in node.parked.removeValue(forKey: id) ?? [] {
                    respond(
                        call: token, .unknown("the state was replaced while the request was waiting"), node)
                }
            }
        }
    }

    /// Closes the connection of a client that has stopped waiting.
    func disconnectClient(_ number: Int) {
        let operation = operations[number]
        let node = nodes[operation.node]
        guard node.isAlive, node.incarnation == operation.incarnation, node.clientPartitions == 0,
            node.parked[operation.awaitedRequest]?.contains(UInt64(number)) == true
        else { return }
        deliver(.clientDisconnected(operation: Int32(number)), to: node)
    }

    /// Handles the disconnection of a waiting client. Returns the event for the node, if any. A request with
    /// an idempotency key keeps its position in the wait queue, because the client may retry.
    func handle(
        disconnected number: Int, _ node: SimulatedNode, _ localTime: Instant, _ wall: WallTime
    ) -> NodeEvent? {
        let id = operations[number].awaitedRequest
        guard let index = node.parked[id]?.firstIndex(of: UInt64(number)) else { return nil }
        node.parked[id]?.remove(at: index)
        if node.parked[id]?.isEmpty == true { node.parked[id] = nil }
        node.pendingOperations.removeAll { $0 == Int32(number) }
        return operations[number].idempotencyKey == nil ? abandonEvent(of: id, node, localTime, wall) : nil
    }

    /// Returns the write that abandons a request's wait or releases what it holds, or nil if there is nothing
    /// to abandon.
    private func abandonEvent(
        of id: RequestID, _ node: SimulatedNode, _ localTime: Instant, _ wall: WallTime
    ) -> NodeEvent? {
        guard node.core?.replica.keyspace.coordination.row(of: id) != nil else { return nil }
        return .write(
            Write(
                token: Self.noClientToken, requestID: node.nextRequestID(wall),
                operation: .coordinate(.abandon(id)), deadline: localTime + .seconds(60)))
    }
}

extension SimulatedNode {
    /// Returns the id for the next request that this node accepts.
    func nextRequestID(_ wall: WallTime) -> RequestID {
        requestCounter += 1
        return RequestID(
            high: UInt64(bitPattern: wall.milliseconds) << 16 | UInt64(index),
            low: UInt64(incarnation) << 40 | requestCounter)
    }
}

// Clients, and the handling of their requests as in the production HTTP layer.

import Primitives
import Replication
import Store

/// A period in which clients send requests more often.
struct LoadSpike: Equatable {
    var factor: Int
    var isImpatient: Bool
    /// The node that receives all requests, if any.
    var node: Int?
}

extension Simulation {
    /// Sends a client's next request when its think time is over.
    func sendNextRequest(_ index: Int) {
        guard phase != .settling, clients[index].pendingOperation == nil, clients[index].nextRequestAt == time
        else {
            return
        }
        let action = clients[index].nextAction(plan.keys)
        var node = clients[index].chooseNode(of: nodes.count)
        if let target = loadSpike?.node {
            node = clients[index].choose(leader: target)
        } else if clients[index].plan.prefersLeader, let leader {
            node = clients[index].choose(leader: leader.index)
        }
        node = address(of: node)
        let client = clients[index].plan
        clients[index].pendingOperation = Int32(operations.count)
        let delay = clients[index].random.duration(.microseconds(30), .milliseconds(3))
        var clientTimeout = max(client.timeout + client.gracePeriod, .milliseconds(1))
        if loadSpike?.isImpatient == true { clientTimeout = min(clientTimeout, .milliseconds(100)) }
        let early = clients[index].coordination.earlyTimeouts(with: action)
        invoke(
            action, idempotencyKey: clients[index].idempotencyKey, client: client.number, at: node,
            arrives: delay,
            clientTimeout: early?.givesUp ?? clientTimeout, timeout: early?.timeout)
    }

    /// The strongest active load spike.
    var loadSpike: LoadSpike? { loadSpikes.max { $0.factor < $1.factor } }

    /// Begins a load spike, and reschedules the idle clients at the new rate.
    func begin(loadSpike: LoadSpike) {
        loadSpikes.append(loadSpike)
        for index in clients.indices where clients[index].pendingOperation == nil { plan(nextOf: index) }
    }

    func end(loadSpike: LoadSpike) {
        if let index = loadSpikes.firstIndex(of: loadSpike) { loadSpikes.remove(at: index) }
    }

    private func plan(nextOf index: Int) {
        let think = clients[index].random.exponential(clients[index].plan.thinkTime)
        let factor = max(loadSpike?.factor ?? 1, clients[index].coordination.hasUrgentRequest ? 8 : 1)
        clients[index].nextRequestAt = time + think.nanoseconds / Int64(factor)
        queue.add(.client(Int32(index)), at: clients[index].nextRequestAt)
    }

    func invoke(
        _ action: ClientAction, idempotencyKey: IdempotencyKey? = nil, client: Int, at node: Int,
        arrives: Instant.TimeAmount,
        clientTimeout: Instant.TimeAmount, timeout: Instant.TimeAmount? = nil
    ) {
        let number = operations.count
        operations.append(
            OperationRecord(number: number, client: client, node: node, action: action, invoked: now))
        operations[number].idempotencyKey = idempotencyKey
        operations[number].timeout = timeout
        statistics.operations += 1
        hash.add(number << 16 ^ client << 8 ^ node)
        if isObserved { emit(.invoked(operation: number)) }
        queue.add(.call(operation: Int32(number)), at: time + arrives.nanoseconds)
        queue.add(.giveUp(operation: Int32(number)), at: time + clientTimeout.nanoseconds)
    }

    /// Handles the arrival of a client request at its node.
    func receiveClientRequest(_ number: Int) {
        let operation = operations[number]
        let node = nodes[operation.node]
        guard node.clientPartitions == 0 else { return }
        guard node.isAlive else {
            // The connection is refused, so the request definitely had no effect. A machine without power
            // does not respond at all.
            if !node.isPoweredOff { reply(number, .refused("connection refused")) }
            return
        }
        operations[number].incarnation = node.incarnation
        node.pendingOperations.append(Int32(number))
        deliver(.call(operation: Int32(number)), to: node)
    }

    /// Handles a client request in the event loop. Returns the event for the node, if any.
    func handle(call number: Int, _ node: SimulatedNode, _ localTime: Instant, _ wall: WallTime) -> NodeEvent?
    {
        let timeout = operations[number].timeout ?? timeout(of: operations[number].client)
        switch operations[number].action {
        case .write(let operation, let forwards):
            let id = node.nextRequestID(wall)
            operations[number].requestID = id
            return .write(
                Write(
                    token: UInt64(number), requestID: id, operation: operation, deadline: localTime + timeout,
                    mayForward: forwards, idempotencyKey: operations[number].idempotencyKey))
        case .evaluate: return .read(token: UInt64(number), deadline: localTime + timeout)
        case .get(_, let isStale), .range(_, _, let isStale):
            guard isStale else { return .read(token: UInt64(number), deadline: localTime + timeout) }
            read(call: UInt64(number), node)
            return nil
        }
    }

    private func timeout(of client: Int) -> Instant.TimeAmount {
        guard let client = plan.clients.first(where: { $0.number == client }) else { return .seconds(3) }
        return client.timeout
    }

    /// Serves a read from the node's state.
    func read(call token: UInt64, _ node: SimulatedNode) {
        guard let keyspace = node.core?.replica.keyspace else { return }
        switch operations[Int(token)].action {
        case .write: break
        case .evaluate(let transaction):
            respond(call: token, .evaluated(keyspace.evaluate(transaction), at: keyspace.revision), node)
        case .get(let key, _):
            if case .success(let item) = keyspace.get(key) {
                respond(call: token, .item(item, at: keyspace.revision), node)
            }
        case .range(let range, let limit, _):
            if case .success(let page) = keyspace.range(range, limit: limit) {
                respond(call: token, .items(page.items, more: page.more, at: page.revision), node)
            }
        }
    }

    /// Sends the node's response to a client.
    func respond(call token: UInt64, _ outcome: ClientOutcome, _ node: SimulatedNode) {
        let number = Int(token)
        node.pendingOperations.removeAll { $0 == Int32(number) }
        guard node.clientPartitions == 0 else { return }
        reply(number, outcome)
    }

    private func reply(_ number: Int, _ outcome: ClientOutcome) {
        guard operations[number].response == nil, operations[number].returned == nil else { return }
        operations[number].response = outcome
        let client = operations[number].client
        let index = clients.firstIndex { $0.plan.number == client }
        let delay =
            index.map { clients[$0].random.duration(.microseconds(30), .milliseconds(3)) } ?? .milliseconds(1)
        queue.add(.reply(operation: Int32(number)), at: time + delay.nanoseconds)
    }

    /// Closes the client connections of a process that has ended. Clients notice this unless the machine lost
    /// power.
    func closeClientConnections(of node: SimulatedNode) {
        let open = node.pendingOperations
        node.pendingOperations = []
        guard !node.isPoweredOff, node.clientPartitions == 0 else { return }
        for number in open { reply(Int(number), .unknown("connection closed")) }
    }

    // MARK: - At the client

    func receiveReply(_ number: Int) {
        guard operations[number].returned == nil, let outcome = operations[number].response else { return }
        complete(number, outcome)
    }

    func timeOut(_ number: Int) {
        guard operations[number].returned == nil else { return }
        complete(number, .unknown("timed out"))
        disconnectClient(number)
    }

    private func complete(_ number: Int, _ outcome: ClientOutcome) {
        operations[number].returned = now
        operations[number].outcome = outcome
        switch outcome {
        case .written, .item, .items, .evaluated: statistics.completed += 1
        case .refused: statistics.rejected += 1
        case .unknown: statistics.unknown += 1
        }
        hash(outcome)
        if isObserved { emit(.returned(operation: number)) }
        let client = operations[number].client
        guard !handleJoinResponse(client, outcome),
            let index = clients.firstIndex(where: { $0.plan.number == client })
        else { return }
        clients[index].pendingOperation = nil
        recordOutcome(index, operations[number].action, outcome)
        recordCoordinationOutcome(index, operations[number], outcome)
        plan(nextOf: index)
    }

    private func recordCoordinationOutcome(_ index: Int, _ record: OperationRecord, _ outcome: ClientOutcome)
    {
        guard case .write(let operation, _) = record.action else { return }
        if case .unknown = outcome, record.requestID != .none {
            clients[index].coordination.record(unknown: record.requestID)
        }
        guard record.isOutsideHistory else { return }
        let request = CoordinationClient.Request(operation: operation, idempotencyKey: record.idempotencyKey)
        clients[index].coordination.record(request, outcome)
        guard let keyspace = nodes[record.node].core?.replica.keyspace else { return }
        switch operation.action {
        case is any ParticipantAction: clients[index].coordination.read(keyspace)
        case is any JobAction: clients[index].coordination.readJobs(keyspace)
        default: break
        }
    }

    private func recordOutcome(_ index: Int, _ action: ClientAction, _ outcome: ClientOutcome) {
        switch (action, outcome) {
        case (.get(let key, _), .item(let item, let revision)):
            clients[index].record(key, item?.modRevision, item?.value)
            clients[index].record(revision)
        case (.write(.put(let key, _, _, _), _), .written(.put(let put))):
            clients[index].record(key, put.revision)
            clients[index].record(put.revision)
        case (.write(.put(let key, _, _, _), _), .written(.rejected(.preconditionFailed(let current)))):
            clients[index].record(key, current)
        case (.write(.transaction(let transaction), _), .written(.transaction(let outcome, let revision))):
            clients[index].record(revision)
            recordOutcome(index, transaction, outcome.failed)
        case (
            .write(.transaction(let transaction), _),
            .written(.rejected(.transaction(.conditionsFailed(let failed))))
        ):
            recordOutcome(index, transaction, failed)
        // During a load spike with short timeouts, the client stays on the same node after half of its
        // unknown outcomes.
        case (_, .unknown) where loadSpike?.isImpatient == true && clients[index].random.coinFlip(): break
        case (_, .refused), (_, .unknown): clients[index].failOver(of: nodes.count)
        default: break
        }
    }

    /// Records the key revisions that failed conditions report.
    private func recordOutcome(_ index: Int, _ transaction: Transaction, _ failed: [FailedCondition]) {
        for condition in failed {
            guard let key = transaction.conditions[condition.index].key, let revision = condition.revision
            else { continue }
            clients[index].record(key, revision == 0 ? nil : Revision(revision))
        }
    }

    private func hash(_ outcome: ClientOutcome) {
        switch outcome {
        case .written(.put(let put)): hash.add(put.revision.rawValue << 8 ^ put.version)
        case .written(.deleted(let count, let revision, _)): hash.add(UInt64(count) << 40 ^ revision.rawValue)
        case .written(.incremented(let value, let revision, _)):
            hash.add(UInt64(bitPattern: value) << 32 ^ revision.rawValue)
        case .written(.batch(let results, let revision)):
            hash.add(UInt64(results.count) << 48 ^ revision.rawValue)
        case .written(.compacted(let revision)), .written(.transaction(_, let revision)):
            hash.add(revision.rawValue)
        case .written(.replayed(let outcome, _)): hash(.written(outcome))
        case .written(.coordinated(let outcome)):
            // Add the outcome's encoded bytes to the run's checksum. Its text description would change the
            // checksum whenever a type or case is renamed.
            var writer = ByteWriter()
            outcome.encode(into: &writer)
            hash.add(writer.bytes)
        case .written(.rejected): hash.add(UInt64(2))
        case .evaluated(_, let revision): hash.add(revision.rawValue << 8 ^ 5)
        case .item(let item, let revision):
            hash.add(revision.rawValue)
            if let item { hash.add(item.value) }
        case .items(let items, _, let revision):
            hash.add(revision.rawValue)
            for item in items { hash.add(item.value) }
        case .refused: hash.add(UInt64(3))
        case .unknown: hash.add(UInt64(4))
        }
    }
}

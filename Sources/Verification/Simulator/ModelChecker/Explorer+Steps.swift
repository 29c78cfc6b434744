import Consensus
import Primitives

// Computes the effect of one step on the global state.

extension ModelChecker.Explorer {
    /// Interns a node state and returns its number.
    mutating func number(of member: ModelChecker.Member) -> Int {
        let (number, isNew) = members.number(of: member) { $0.feed(&$1) }
        if isNew { summaries.append(ModelChecker.Summary(member)) }
        return number
    }

    /// Interns a message and returns its in-flight representation.
    private mutating func flight(of message: Message) -> ModelChecker.InFlightMessage {
        let (number, isNew) = messages.number(of: message) { $0.feed(&$1) }
        if isNew {
            precondition(
                number < ModelChecker.Action.operandMask,
                "the model checker found more distinct messages than an action can encode")
            headers.append(ModelChecker.Header(message))
        }
        return ModelChecker.InFlightMessage(
            message: number, from: Int(message.from.rawValue) - 1, to: Int(message.to.rawValue) - 1)
    }

    /// Runs the step on the Raft core and caches the outcome.
    private mutating func run(_ member: UInt32, _ action: ModelChecker.Action) -> Int {
        beforeRun?(expanded, action.code)
        let message = action.kind == .deliver ? messages[Int(action.operand)] : nil
        let before = members[Int(member)]
        let turn = ModelChecker.Turn(before, action, message, bounds)
        let next = UInt32(number(of: turn.member))
        var sends: [ModelChecker.InFlightMessage] = []
        for message in turn.sends { sends.append(flight(of: message)) }
        let raft = turn.member.raft
        let isElected =
            raft.role == .leader && (before.raft.role != .leader || before.raft.term != raft.term)
        let responses = turn.responses.map { (Int($0.token), $0.index.map { Int($0.rawValue) }) }
        let isOutOfBounds = raft.term.rawValue > UInt64(bounds.terms)
        return outcomes.add(
            member, action.event, sends: sends, responses: responses, failure: turn.failure
        ) { firstSend, responses, failure in
            ModelChecker.Outcome(
                member: next, firstSend: firstSend, sendCount: UInt16(sends.count),
                isOutOfBounds: isOutOfBounds, hasWritten: turn.hasWritten, isElected: isElected,
                responses: responses, failure: failure)
        }
    }

    /// Returns the outcome of an action in the node state `member`.
    mutating func outcome(_ member: UInt32, _ action: ModelChecker.Action) -> ModelChecker.Outcome {
        let index = outcomes.find(member, action.event) ?? run(member, action)
        return outcomes.outcomes[index]
    }

    /// Computes the effect of `action` on `world` and stores it in `change`. Returns false if there is no
    /// effect or it exceeds the bounds.
    mutating func evaluate(_ world: ModelChecker.World, _ action: ModelChecker.Action) -> Bool {
        let node = action.node
        let old = world.members[node]
        change.node = node
        change.ghost = world.ghost
        change.added.removeAll(keepingCapacity: true)
        change.removed.removeAll(keepingCapacity: true)
        change.failure = nil
        if action.isNetworkAction { return evaluateNetworkAction(world, action) }
        let outcome = outcome(old, action)
        if outcome.isOutOfBounds { return false }
        change.member = outcome.member
        if outcome.failure >= 0 {
            change.failure = outcomes.failures[Int(outcome.failure)]
            return true
        }
        let isDuplicated = action.variant.contains(.duplicated)
        let index = action.kind == .deliver ? world.network.index(of: Int(action.operand)) : nil
        let arriving = index.map { world.network.flights[$0] }
        collectSends(world, arriving, isDuplicated: isDuplicated, outcome)
        if outcome.member == old && change.added.isEmpty && outcome.responses < 0 {
            // A delivery that changes nothing matters only if it unblocks another step, such as a message
            // queued behind it. Otherwise it is equivalent to losing the message.
            guard let index, index < world.network.queued, !change.removed.isEmpty,
                bounds.haste != nil || world.network.isAwaited(index)
            else { return false }
        }
        if outcome.member != old && !collectObsolete(world, arriving, isDuplicated: isDuplicated) {
            return false
        }
        change.network.assign(world.network)
        for flight in change.removed { change.network.remove(flight) }
        for flight in change.added { change.network.add(flight) }
        // Mark the duplicate as delayed, so that it can arrive at any later time.
        if isDuplicated, let arriving, bounds.order != .any { change.network.delay(arriving) }
        count(action, summaries[Int(old)], isHasty: world.network.queued > 0 && action.kind.isSpontaneous)
        updateGhost(action, outcome)
        change.isGhostChanged = change.ghost != world.ghost
        return true
    }

    /// Evaluates an action that affects only the network.
    private mutating func evaluateNetworkAction(_ world: ModelChecker.World, _ action: ModelChecker.Action)
        -> Bool
    {
        change.member = world.members[action.node]
        change.network.assign(world.network)
        change.isGhostChanged = true
        switch action.kind {
        case .delay, .shorten:
            guard let index = world.network.index(of: Int(action.operand)) else { return false }
            let flight = world.network.flights[index]
            if action.kind == .delay {
                change.network.delay(flight)
                change.ghost.spend(.delays)
                return true
            }
            change.ghost.spend(.shortened)
            return shorten(flight)
        case .isolate:
            change.ghost.isolate(action.node)
            change.ghost.spend(.partitions)
            dropPartitioned(world)
        case .rejoin:
            change.ghost.rejoin(action.node)
            dropPartitioned(world)
        default: return false
        }
        return true
    }

    /// Drops the messages that would cross the partition, unless they are delayed.
    private mutating func dropPartitioned(_ world: ModelChecker.World) {
        for flight in world.network.flights.prefix(world.network.queued)
        where crossesPartition(flight, change.ghost) {
            change.removed.append(flight)
            change.network.remove(flight)
        }
    }

    /// Removes the last entry from an in-flight append.
    private mutating func shorten(_ flight: ModelChecker.InFlightMessage) -> Bool {
        var message = messages[flight.message]
        guard case .append(var append) = message.body, !append.entries.isEmpty else { return false }
        append.entries.removeLast()
        message.body = .append(append)
        let shorter = self.flight(of: message)
        guard !change.network.carries(shorter) else { return false }
        change.network.replace(flight, by: shorter)
        change.removed.append(flight)
        change.added.append(shorter)
        return true
    }

    /// Collects the messages that the step sends and the one that it consumes.
    private mutating func collectSends(
        _ world: ModelChecker.World, _ arriving: ModelChecker.InFlightMessage?, isDuplicated: Bool,
        _ outcome: ModelChecker.Outcome
    ) {
        var leaving = isDuplicated ? nil : arriving
        let first = Int(outcome.firstSend)
        for index in first..<first + Int(outcome.sendCount) {
            let flight = outcomes.sends[index]
            if crossesPartition(flight, world.ghost) { continue }
            if let leaves = leaving, leaves.isSame(as: flight) {
                leaving = nil
            } else if !world.network.carries(flight) && !change.added.contains(flight) {
                let receiver = world.members[flight.receiver]
                if headers[flight.message].isObsolete(for: summaries[Int(receiver)]) {
                    checkIgnored(of: receiver, at: flight)
                } else {
                    change.added.append(flight)
                }
            }
        }
        if let leaving { change.removed.append(leaving) }
    }

    /// Whether sender and receiver are on different sides of a partition.
    private func crossesPartition(_ flight: ModelChecker.InFlightMessage, _ ghost: ModelChecker.Ghost) -> Bool
    {
        ghost.isIsolated(flight.sender) != ghost.isIsolated(flight.receiver)
    }

    /// Removes in-flight messages that can no longer affect the node. Returns false if the step's duplicated
    /// message is among them, which makes the duplication pointless.
    private mutating func collectObsolete(
        _ world: ModelChecker.World, _ arriving: ModelChecker.InFlightMessage?, isDuplicated: Bool
    ) -> Bool {
        let summary = summaries[Int(change.member)]
        for flight in world.network.flights where flight.receiver == change.node {
            guard headers[flight.message].isObsolete(for: summary) else { continue }
            if flight == arriving {
                if isDuplicated { return false }
                continue
            }
            change.removed.append(flight)
            checkIgnored(of: change.member, at: flight)
        }
        return true
    }

    /// Checks that an obsolete message would change nothing and get no response.
    private mutating func checkIgnored(of member: UInt32, at flight: ModelChecker.InFlightMessage) {
        guard !summaries[Int(member)].isMidTurn else { return }
        let outcome = outcome(member, ModelChecker.Action(delivering: flight))
        guard outcome.member != member || outcome.sendCount > 0 || outcome.responses >= 0 else { return }
        change.failure = ModelChecker.InvariantFailure(
            invariant: "late answers",
            text:
                """
                the message \(messages[flight.message]) was considered obsolete, but it still affects the \
                node \(members[Int(member)].raft)
                """
        )
    }

    /// Updates the ghost state (facts recorded only for the invariants) after a step.
    private mutating func updateGhost(_ action: ModelChecker.Action, _ outcome: ModelChecker.Outcome) {
        let node = action.node
        if action.kind == .crash { change.ghost.closeReads(of: node) }
        if action.kind == .read { change.ghost.openRead(Int(action.operand), at: node) }
        let summary = summaries[Int(outcome.member)]
        if outcome.isElected { record(change.ghost.elected(node, in: summary.term)) }
        if summary.commit > change.ghost.committedCount && !summary.isMidTurn {
            record(change.ghost.committed(node, summary))
        }
        guard outcome.responses >= 0 else { return }
        for response in outcomes.responses[Int(outcome.responses)] {
            record(change.ghost.responded(response.token, response.index))
        }
    }

    private mutating func record(_ failure: ModelChecker.InvariantFailure?) {
        if change.failure == nil { change.failure = failure }
    }

    /// Counts the step against the bounds.
    private mutating func count(
        _ action: ModelChecker.Action, _ before: ModelChecker.Summary, isHasty: Bool
    ) {
        switch action.kind {
        case .deliver, .persisted, .fetched, .delay, .shorten, .isolate, .rejoin: break
        case .timeout: change.ghost.spend(before.role == .leader ? .heartbeats : .timeouts)
        case .propose: change.ghost.spend(.entries)
        case .read: change.ghost.spend(.reads)
        case .transfer: change.ghost.spend(.transfers)
        case .crash: change.ghost.spend(.crashes)
        case .checkpoint: change.ghost.spend(.checkpoints)
        case .unreachable: change.ghost.spend(.unreachables)
        }
        let variant = action.variant
        if isHasty && bounds.haste != nil { change.ghost.spend(.haste) }
        if variant.contains(.duplicated) { change.ghost.spend(.duplicates) }
        if variant.contains(.slow) { change.ghost.spend(.slowPersists) }
        if variant.contains(.open) { change.ghost.spend(.sharedTurns) }
    }
}

// MARK: Global states

extension ModelChecker.Explorer {
    /// Applies `change` to `world`.
    mutating func apply(to world: inout ModelChecker.World) {
        addUp(world) { half, sum in world.sums[half] = sum }
        world.members[change.node] = change.member
        world.network.assign(change.network)
        guard change.isGhostChanged else { return }
        world.ghost = change.ghost
        change.ghost.digests(bounds.nodes, under: permutations, into: &world.ghostSums)
    }

    /// Drops an in-flight message.
    mutating func drop(_ flight: ModelChecker.InFlightMessage, from world: inout ModelChecker.World) {
        let stride = messages.stride
        for half in 0..<stride { world.sums[half] &-= messages.digests[flight.message * stride + half] }
        world.network.remove(flight)
    }

    /// Returns a state's digest, taking the minimum over all permutations of node ids so that symmetric
    /// states get the same digest.
    mutating func digest(of world: ModelChecker.World) -> StateDigest {
        prepareOrder(of: world.network)
        var minimum = StateDigest(high: .max, low: .max)
        for index in permutations.indices {
            let digest = StateDigest(
                high: world.sums[2 * index] &+ world.ghostSums[2 * index] &+ order[2 * index],
                low: world.sums[2 * index + 1] &+ world.ghostSums[2 * index + 1] &+ order[2 * index + 1])
            if (digest.high, digest.low) < (minimum.high, minimum.low) { minimum = digest }
        }
        return minimum
    }

    /// Returns the digest of `world` with `change` applied.
    mutating func changedDigest(of world: ModelChecker.World) -> StateDigest {
        prepareOrder(of: change.network)
        if change.isGhostChanged {
            change.ghost.digests(bounds.nodes, under: permutations, into: &newGhostSums)
        }
        var minimum = StateDigest(high: .max, low: .max)
        var high: UInt64 = 0
        addUp(world) { half, sum in
            let ghost = change.isGhostChanged ? newGhostSums[half] : world.ghostSums[half]
            let value = sum &+ ghost &+ order[half]
            guard half & 1 == 1 else {
                high = value
                return
            }
            if (high, value) < (minimum.high, minimum.low) { minimum = StateDigest(high: high, low: value) }
        }
        return minimum
    }

    /// Computes the digests of `world` with `change` applied. Each 128-bit digest is a sum over nodes and
    /// messages, and is passed to `body` one 64-bit half at a time.
    private func addUp(_ world: ModelChecker.World, _ body: (Int, UInt64) -> Void) {
        let stride = members.stride
        let old = Int(world.members[change.node]) * stride
        let new = Int(change.member) * stride
        for half in 0..<stride {
            var sum = world.sums[half] &- members.digests[old + half] &+ members.digests[new + half]
            for flight in change.added { sum &+= messages.digests[flight.message * stride + half] }
            for flight in change.removed { sum &-= messages.digests[flight.message * stride + half] }
            body(half, sum)
        }
    }

    /// Computes the parts of the state digest that encode message order: one for each message queued behind
    /// another, and one for each delayed message.
    private mutating func prepareOrder(of network: ModelChecker.Network) {
        guard bounds.order != .any else { return }
        for half in order.indices { order[half] = 0 }
        let stride = messages.stride
        for index in network.flights.indices {
            let own = network.flights[index].message * stride
            if index >= network.queued {
                for half in 0..<stride {
                    order[half] &+= mixed(messages.digests[own + half], 0x9e37_79b9_7f4a_7c15)
                }
            } else if network.follows(index) {
                let before = network.flights[index - 1].message * stride
                for half in 0..<stride {
                    let other = messages.digests[before + half] &* 0xd6e8_feb8_6659_fd93
                    order[half] &+= mixed(messages.digests[own + half], other)
                }
            }
        }
    }

    private func mixed(_ number: UInt64, _ other: UInt64) -> UInt64 {
        let product = (number ^ other).multipliedFullWidth(by: 0xa076_1d64_78bd_642f)
        return product.high ^ product.low
    }
}

// Machines that join a running cluster, as with `parley serve --join`: the cluster assigns a node id, the
// node fetches a backup of the state, and then it starts like any other.

import Consensus
import DiskSimulator
import Primitives
import Replication
import Store
import WAL

/// A machine that is trying to join.
struct JoiningNode {
    let name: String
    let role: DesiredRole
    /// The name of the member that the joining machine replaces.
    var replaces: String?
    /// The node to which the joining machine sends its next request.
    var contact: Int
    /// The number of the current join attempt. Each attempt uses a new idempotency key, because a repeated
    /// key would return the earlier rejection.
    var attempt = 1
    /// Whether the machine has sent a join request, and so may have been admitted.
    var hasRequested = false
    var isRequestPending = false
}

/// A joining node's download of a backup before its first start.
struct BackupFetch {
    let source: Int
    let incarnation: Int
    /// The backup must include all entries up to this index.
    let minIndex: LogIndex
    /// The deadline.
    let until: Int64
}

/// The contents of the backup that a joining node has fetched.
struct FetchedBackup {
    let keyspace: Keyspace
    let members: Configuration

    var position: LogPosition { LogPosition(index: keyspace.appliedIndex, term: keyspace.appliedTerm) }
}

extension Simulation {
    /// The pseudo client number under which the first joining node sends its requests. Later joining nodes
    /// count down from it.
    private static var firstJoinerClient: Int { -1_000 }

    /// Makes a new machine join, unless the run has already used all of its planned joining machines.
    func join(asLearner: Bool, replacing old: String?, asking node: Int) {
        guard joiningNodes.count < plan.joiningCount else { return }
        let number = joiningNodes.count + 1
        // A replacement often reuses the name of the machine that it replaces.
        let name = old.flatMap { number % 2 == 0 ? $0 : nil } ?? "m\(number)"
        joiningNodes.append(
            JoiningNode(name: name, role: asLearner ? .learner : .voter, replaces: old, contact: node))
        requestJoin(number - 1)
    }

    /// Replaces a machine that had joined and is permanently lost.
    func replace(_ node: SimulatedNode) {
        node.isLost = true
        if phase != .safety { removeFromHealthyNodes(node) }
        guard let name = committedMembers?.active.first(where: { $0.id == node.id })?.name else { return }
        join(asLearner: false, replacing: name, asking: node.index + 1)
    }

    /// Sends a joining node's admission request.
    func requestJoin(_ index: Int) {
        guard phase != .settling else { return }
        let joiner = joiningNodes[index]
        let url = "http://m\(index + 1):1"
        let addition = MemberSpec {
            ($0.name, $0.presence, $0.url, $0.role) = (joiner.name, .new, url, joiner.role)
        }
        let removal = joiner.replaces.map { name in
            MemberSpec { ($0.name, $0.presence, $0.role) = (name, .known, .leaver) }
        }
        let change = ChangeMembers { $0.specs = [removal, addition].compactMap(\.self) }
        guard let committedMembers, joiner.hasRequested || isSafe(change, after: committedMembers) else {
            return queue.add(.joinRequest(Int32(index)), at: time + 500_000_000)
        }
        (joiningNodes[index].hasRequested, joiningNodes[index].isRequestPending) = (true, true)
        invoke(
            .write(.act(change), forwards: true),
            idempotencyKey: IdempotencyKey(key: "join-\(index)-\(joiner.attempt)", fingerprint: 0),
            client: Self.firstJoinerClient - index, at: address(of: joiner.contact),
            arrives: .milliseconds(1),
            clientTimeout: .seconds(5))
    }

    /// Handles the response if `client` is a joining node. Returns whether it is.
    func handleJoinResponse(_ client: Int, _ outcome: ClientOutcome) -> Bool {
        guard client <= Self.firstJoinerClient else { return false }
        let index = Self.firstJoinerClient - client
        joiningNodes[index].contact += 1
        joiningNodes[index].isRequestPending = false
        var result: Outcome?
        if case .written(let outcome) = outcome { result = outcome }
        if case .replayed(let first, _)? = result { result = first }
        if let list = result?.output(ClusterMembers.self) {
            let member = list.all.last { $0.name == joiningNodes[index].name && $0.role != .leaver }
            if let member { begin(member, of: joiningNodes[index]) }
            return true
        }
        if case .rejected(let rejection)? = result {
            joiningNodes[index].attempt += 1
            // The member to be replaced has already left, so retry as a plain join.
            if case .coordination(.member(.notFound)) = rejection { joiningNodes[index].replaces = nil }
            // Give up, because another node has already joined under this name.
            if case .coordination(.member(.exists)) = rejection { return true }
        }
        queue.add(.joinRequest(Int32(index)), at: time + 300_000_000)
        return true
    }

    /// Starts a joining node once the cluster has assigned its id.
    private func begin(_ member: ClusterMember, of joiner: JoiningNode) {
        let index = Int(member.id.rawValue) - 1
        guard nodes.indices.contains(index) else {
            return fail(
                "engine",
                """
                joining node \(joiner.name) was assigned id \(member.id), but the simulation has only \
                \(nodes.count) machines
                """
            )
        }
        let node = nodes[index]
        guard node.incarnation == 0 else { return }
        node.settings.nodeName = member.name
        node.settings.newDisk = node.random.next()
        node.hasStartedBefore = true
        if phase != .safety { include(node) }
        start(node)
    }

    // MARK: Fetching the cluster's state

    /// Returns whether the process can start from its data directory. A joining node's directory is empty
    /// until the node has fetched a backup.
    func hasState(_ node: SimulatedNode) throws(RestoreError) -> Bool {
        guard node.joinsLater else { return true }
        if let backup = node.backup {
            node.backup = nil
            try seedDataDirectory(
                node.settings, with: backup.keyspace, at: backup.position, members: backup.members,
                diskNumber: node.random.next(), salt: UInt32(truncatingIfNeeded: node.random.next()),
                on: node.disk)
        }
        let owner = try? DataDirectory.owner(of: node.settings.dataDirectory, on: node.disk)
        guard !node.disk.isDead else {
            terminate(node, node.diskCrashCause)
            return false
        }
        guard owner == nil else { return true }
        queue.add(.fetchBackup(node: Int32(node.index), incarnation: Int32(node.incarnation)), at: time)
        return false
    }

    /// Asks a member to write a backup, waits for it, and copies it to the joining node.
    func fetchBackup(for node: SimulatedNode) {
        func retry(after span: Instant.TimeAmount) {
            queue.add(
                .fetchBackup(node: Int32(node.index), incarnation: Int32(node.incarnation)),
                at: time + span.nanoseconds)
        }
        if node.backup != nil { return finishStart(node) }
        guard let fetching = node.fetching, time < fetching.until else {
            node.fetching = chooseSource(for: node)
            if let index = node.fetching?.source { deliver(.backup, to: nodes[index]) }
            return retry(after: .milliseconds(50))
        }
        let source = nodes[fetching.source]
        guard source.state == .running, source.incarnation == fetching.incarnation, isConnected(node, source),
            let position = source.withCore({ $0.replica.checkpoint.position })
        else {
            node.fetching = nil
            return retry(after: .milliseconds(100))
        }
        guard position.index >= fetching.minIndex else { return retry(after: .milliseconds(50)) }
        node.fetching = nil
        let directory = source.settings.dataDirectory + "/checkpoints"
        let store = CheckpointStore(disk: source.disk.fork(), directory: directory)
        // If the backup is damaged, loading it fails and another one is requested.
        if let (keyspace, header) = try? store.load(position, limits: source.settings.storeLimits),
            let members = try? Configuration(decoding: header.configuration)
        {
            node.backup = FetchedBackup(keyspace: keyspace, members: members)
        }
        retry(after: node.random.logUniform(.milliseconds(1), .seconds(2)))
    }

    /// Chooses the member to fetch the backup from: one that is reachable and knows that the joining node was
    /// admitted.
    private func chooseSource(for node: SimulatedNode) -> BackupFetch? {
        let sources = nodes.filter { other in
            other.state == .running && !other.isRemoved && isConnected(node, other)
                && other.withCore { $0.replica.keyspace.memberList.all.contains { $0.id == node.id } } == true
        }
        guard !sources.isEmpty else { return nil }
        let source = node.random.pick(sources)
        guard let minIndex = source.withCore({ $0.replica.keyspace.appliedIndex }) else { return nil }
        return BackupFetch(
            source: source.index, incarnation: source.incarnation, minIndex: minIndex,
            until: time + 5_000_000_000)
    }

    private func isConnected(_ node: SimulatedNode, _ other: SimulatedNode) -> Bool {
        !network.isCut(node.index, other.index) && !network.isCut(other.index, node.index)
    }
}

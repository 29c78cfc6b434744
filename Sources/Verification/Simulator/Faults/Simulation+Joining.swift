// Machines that join a running cluster, as with `parley serve --join`: the cluster assigns a node id, the
// node fetches a backup of the state, and then it starts like any other.

import Consensus
import NodeCore
import Primitives
import Replication
import Store
import WAL

/// A machine that is trying to join.
struct Newcomer {
    let name: String
    let part: MemberPart
    /// The member that it replaces.
    var replaces: String?
    /// The node that receives its next request.
    var asks: Int
    /// Rejections are stored under their idempotency key, so each attempt uses a new key.
    var tries = 1
    /// Whether it has sent a request, and so may have been admitted.
    var hasAsked = false
    var isAsking = false
}

/// A joining node's download of a backup before its first start.
struct Fetching {
    let source: Int
    let life: Int
    /// The backup must include all entries up to this index.
    let wanted: LogIndex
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
    /// The client number of the first joining node. Later ones count down from it.
    private static var firstNewcomer: Int { -1_000 }

    /// Makes a new machine join, if the plan has one left.
    func join(asLearner: Bool, replacing old: String?, asking node: Int) {
        guard newcomers.count < plan.newcomers else { return }
        let number = newcomers.count + 1
        // A replacement often reuses the name of the machine that it replaces.
        let name = old.flatMap { number % 2 == 0 ? $0 : nil } ?? "m\(number)"
        newcomers.append(
            Newcomer(name: name, part: asLearner ? .learner : .voter, replaces: old, asks: node))
        askToJoin(number - 1)
    }

    /// Replaces a machine that had joined and is permanently lost.
    func replace(_ node: SimulatedNode) {
        node.isLost = true
        if phase != .safety { leaveCore(node) }
        guard let name = agreed?.staying.first(where: { $0.id == node.id })?.name else { return }
        join(asLearner: false, replacing: name, asking: node.index + 1)
    }

    /// Sends a joining node's admission request.
    func askToJoin(_ place: Int) {
        guard phase != .settling else { return }
        let newcomer = newcomers[place]
        let url = "http://m\(place + 1):1"
        let comes = MemberWish {
            ($0.name, $0.presence, $0.url, $0.part) = (newcomer.name, .new, url, newcomer.part)
        }
        let goes = newcomer.replaces.map { name in
            MemberWish { ($0.name, $0.presence, $0.part) = (name, .known, .leaver) }
        }
        let change = ChangeMembers { $0.wishes = [goes, comes].compactMap(\.self) }
        guard let agreed, newcomer.hasAsked || isSafe(change, after: agreed) else {
            return queue.add(.joins(Int32(place)), at: time + 500_000_000)
        }
        (newcomers[place].hasAsked, newcomers[place].isAsking) = (true, true)
        invoke(
            .write(.act(change), forwards: true),
            once: OnceKey(key: "join-\(place)-\(newcomer.tries)", fingerprint: 0),
            client: Self.firstNewcomer - place, at: address(of: newcomer.asks), arrives: .milliseconds(1),
            givesUp: .seconds(5))
    }

    /// Handles the response if `client` is a joining node. Returns whether it is.
    func hearsAdmission(_ client: Int, _ outcome: ClientOutcome) -> Bool {
        guard client <= Self.firstNewcomer else { return false }
        let place = Self.firstNewcomer - client
        newcomers[place].asks += 1
        newcomers[place].isAsking = false
        var told: Outcome?
        if case .written(let outcome) = outcome { told = outcome }
        if case .replayed(let first, _)? = told { told = first }
        if let list = told?.given(ClusterMembers.self) {
            let own = list.all.last { $0.name == newcomers[place].name && $0.part != .leaver }
            if let own { begin(own, of: newcomers[place]) }
            return true
        }
        if case .refused(let refusal)? = told {
            newcomers[place].tries += 1
            // The member to be replaced has already left.
            if case .coordination(.member(.notFound)) = refusal { newcomers[place].replaces = nil }
            // Another node has joined under this name.
            if case .coordination(.member(.exists)) = refusal { return true }
        }
        queue.add(.joins(Int32(place)), at: time + 300_000_000)
        return true
    }

    /// Starts a joining node once the cluster has assigned its id.
    private func begin(_ member: ClusterMember, of newcomer: Newcomer) {
        let place = Int(member.id.rawValue) - 1
        guard nodes.indices.contains(place) else {
            return fail(
                "engine", "\(newcomer.name) has id \(member.id), but there are only \(nodes.count) machines")
        }
        let node = nodes[place]
        guard node.life == 0 else { return }
        node.settings.nodeName = member.name
        node.settings.newDisk = node.random.next()
        node.hasBegun = true
        if phase != .safety { include(node) }
        start(node)
    }

    // MARK: Fetching the cluster's state

    /// Returns whether the process can start from its data directory. That of a joining node is empty until
    /// it has fetched a backup.
    func hasState(_ node: SimulatedNode) throws(RestoreError) -> Bool {
        guard node.isNewcomer else { return true }
        if let backup = node.backup {
            node.backup = nil
            try refound(
                node.settings, with: backup.keyspace, at: backup.position, members: backup.members,
                diskNumber: node.random.next(), salt: UInt32(truncatingIfNeeded: node.random.next()),
                on: node.disk)
        }
        let owner = try? DataFolder.owner(of: node.settings.dataDirectory, on: node.disk)
        guard !node.disk.isDead else {
            die(node, node.deathAtDisk)
            return false
        }
        guard owner == nil else { return true }
        queue.add(.fetches(node: Int32(node.index), life: Int32(node.life)), at: time)
        return false
    }

    /// Asks a member to write a backup, waits for it, and copies it to the joining node.
    func fetchBackup(for node: SimulatedNode) {
        func again(after span: Instant.Span) {
            queue.add(
                .fetches(node: Int32(node.index), life: Int32(node.life)), at: time + span.nanoseconds)
        }
        if node.backup != nil { return finishStart(node) }
        guard let fetching = node.fetching, time < fetching.until else {
            node.fetching = chooseSource(for: node)
            if let place = node.fetching?.source { deliver(.backup, to: nodes[place]) }
            return again(after: .milliseconds(50))
        }
        let source = nodes[fetching.source]
        guard source.state == .running, source.life == fetching.life, isOpen(node, source),
            let position = source.look({ $0.replica.checkpoint.position })
        else {
            node.fetching = nil
            return again(after: .milliseconds(100))
        }
        guard position.index >= fetching.wanted else { return again(after: .milliseconds(50)) }
        node.fetching = nil
        let folder = source.settings.dataDirectory + "/checkpoints"
        let store = CheckpointStore(disk: source.disk.fork(), directory: folder)
        // A damaged backup is detected, and another one is requested.
        if let (keyspace, header) = try? store.load(position, limits: source.settings.storeLimits),
            let members = try? Configuration(decoding: header.configuration)
        {
            node.backup = FetchedBackup(keyspace: keyspace, members: members)
        }
        again(after: node.random.magnitude(.milliseconds(1), .seconds(2)))
    }

    /// Chooses a reachable member that knows that the joining node was admitted.
    private func chooseSource(for node: SimulatedNode) -> Fetching? {
        let sources = nodes.filter { other in
            other.state == .running && !other.isRemoved && isOpen(node, other)
                && other.look { $0.replica.keyspace.memberList.all.contains { $0.id == node.id } } == true
        }
        guard !sources.isEmpty else { return nil }
        let source = node.random.pick(sources)
        guard let wanted = source.look({ $0.replica.keyspace.appliedIndex }) else { return nil }
        return Fetching(
            source: source.index, life: source.life, wanted: wanted, until: time + 5_000_000_000)
    }

    private func isOpen(_ node: SimulatedNode, _ other: SimulatedNode) -> Bool {
        !network.isCut(node.index, other.index) && !network.isCut(other.index, node.index)
    }
}

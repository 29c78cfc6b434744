// Machines that join a running cluster as `parley serve --join` does it: the cluster gives the node a number,
// a backup brings what it holds, and then the node starts like any other.

import Consensus
import NodeCore
import Primitives
import Replication
import Store
import WAL

/// A machine that wants to join.
struct Newcomer {
    let name: String
    let part: MemberPart
    /// The member that goes for it.
    var replaces: String?
    /// Whom it asks next.
    var asks: Int
    /// Refusals are remembered with their key, so each try has one of its own.
    var tries = 1
    /// Whether it has asked, so that it may have been admitted.
    var hasAsked = false
    /// Whether it waits for the answer.
    var isAsking = false
}

/// What a newcomer fetches before its first start.
struct Fetching {
    let source: Int
    let life: Int
    /// The backup must hold everything up to there.
    let wanted: LogIndex
    /// Until when it is waited for.
    let until: Int64
}

/// What the backup holds that a newcomer has fetched.
struct FetchedBackup {
    let keyspace: Keyspace
    let members: Configuration

    var position: LogPosition { LogPosition(index: keyspace.appliedIndex, term: keyspace.appliedTerm) }
}

extension Simulation {
    /// The first newcomer asks as this client, the next one as the one before.
    private static var firstNewcomer: Int { -1_000 }

    /// A machine comes that was never there, if there is one left.
    func join(asLearner: Bool, replacing old: String?, asking node: Int) {
        guard newcomers.count < plan.newcomers else { return }
        let number = newcomers.count + 1
        // A machine that takes the place of another often has its name, too.
        let name = old.flatMap { number % 2 == 0 ? $0 : nil } ?? "m\(number)"
        newcomers.append(
            Newcomer(name: name, part: asLearner ? .learner : .voter, replaces: old, asks: node))
        askToJoin(number - 1)
    }

    /// A machine is lost for good that had joined: another one takes its place.
    func replace(_ node: SimulatedNode) {
        node.isLost = true
        if phase != .safety { leaveCore(node) }
        guard let name = agreed?.staying.first(where: { $0.id == node.id })?.name else { return }
        join(asLearner: false, replacing: name, asking: node.index + 1)
    }

    /// A newcomer asks to be admitted.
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

    /// Whether a client is a newcomer, which has been told whether it is admitted.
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
            // Who was to go for it is gone.
            if case .coordination(.member(.notFound)) = refusal { newcomers[place].replaces = nil }
            // Somebody else came under this name.
            if case .coordination(.member(.exists)) = refusal { return true }
        }
        queue.add(.joins(Int32(place)), at: time + 300_000_000)
        return true
    }

    /// The cluster has given a newcomer its number.
    private func begin(_ member: ClusterMember, of newcomer: Newcomer) {
        let place = Int(member.id.rawValue) - 1
        guard nodes.indices.contains(place) else {
            return fail("engine", "\(newcomer.name) has number \(member.id), and there are \(nodes.count)")
        }
        let node = nodes[place]
        guard node.life == 0 else { return }
        node.settings.nodeName = member.name
        node.settings.newDisk = node.random.next()
        node.hasBegun = true
        if phase != .safety { include(node) }
        start(node)
    }

    // MARK: What the cluster holds

    /// Whether a process may read its folder: that of a newcomer is empty until it has what the cluster
    /// holds.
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

    /// Has a member write a backup, waits for it, and brings it to the newcomer.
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
        // A damaged one is noticed, and another one asked for.
        if let (keyspace, header) = try? store.load(position, limits: source.settings.storeLimits),
            let members = try? Configuration(decoding: header.configuration)
        {
            node.backup = FetchedBackup(keyspace: keyspace, members: members)
        }
        again(after: node.random.magnitude(.milliseconds(1), .seconds(2)))
    }

    /// A member that is reached, and knows that the newcomer was admitted.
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

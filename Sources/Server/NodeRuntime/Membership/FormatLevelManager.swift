import Consensus
import NodeCore
import Primitives
import Replication
import Store
import WAL
import WatchProtocol

/// What each member can read, as this node knows it.
struct MemberLevels {
    /// What a process said of itself.
    struct Release: Equatable {
        var level: FormatLevel
        /// Its version, if it says that.
        var version: String?
    }

    private let own: FormatLevel
    /// By the place of the link; nil: nothing is known of that node's present process.
    private var peers: [Release?] { didSet { version += 1 } }
    /// Grows with every change.
    private(set) var version = 0

    init(own: FormatLevel, peers: Int) {
        self.own = own
        self.peers = [Release?](repeating: nil, count: peers)
    }

    /// A peer's process has come, and says this in its first request; nil if it says nothing.
    mutating func note(_ text: String?, version: String? = nil, of index: Int) {
        let level = text.flatMap { UInt16($0) }.map { FormatLevel($0) } ?? .first
        peers[index] = Release(level: level, version: version)
    }

    subscript(index: Int) -> Release? { peers[index] }

    /// The links are others: each takes what was known at the place it had, if it had one.
    mutating func move(_ indices: [Int?]) { peers = indices.map { $0.flatMap { peers[$0] } } }

    /// A peer's process is gone; the next one may be of another release.
    mutating func forget(_ index: Int) { peers[index] = nil }

    /// What all members read; nil if nothing is known of one of them.
    var common: FormatLevel? {
        peers.contains(nil) ? nil : peers.compactMap { $0?.level }.reduce(own, min)
    }
}

/// Tracks the format level that each member supports. The leader raises the cluster's level once all support
/// a higher one; an earlier release reports none, and so holds it back.
final class FormatLevelManager: LoopComponent {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let submitter: CommandSubmitter
    /// Which forms the members can read.
    private(set) var levels: MemberLevels
    /// The level that the data folder says it may hold.
    private(set) var persistedLevel: FormatLevel
    /// Not before then is it looked at again whether the level can be raised.
    private var nextAttempt = Instant.zero
    /// Whether a level of 1 is the cluster's. That of a node that started empty says nothing.
    private(set) var mayHaveUnprovenPeers: Bool

    init(
        environment: NodeEnvironment, core: ReplicaCore, submitter: CommandSubmitter,
        persistedLevel: FormatLevel
    ) {
        self.environment = environment
        self.core = core
        self.submitter = submitter
        self.persistedLevel = persistedLevel
        levels = MemberLevels(
            own: environment.configuration.highestLevel, peers: environment.roster.peers.count)
        mayHaveUnprovenPeers = core.node.replica.raft.lastIndex > .zero
    }

    func register(with scheduler: TurnScheduler) {
        scheduler.addDeadline { [self] in deadline }
        scheduler.on(.timers) { [self] in if deadline <= now { advance() } }
    }

    func recordPeer(level: String?, version: String?, at index: Int) {
        levels.note(level, version: version, of: index)
    }
    func forgetPeer(at index: Int) { levels.forget(index) }
    func reorderPeers(_ oldIndices: [Int?]) { levels.move(oldIndices) }

    /// Records that a peer runs a release without peer authentication.
    func recordLegacyPeer() { mayHaveUnprovenPeers = true }

    /// The members for which the newest level of this release waits: who can't read it, or has said nothing.
    var blockingMembers: [String] {
        guard core.node.replica.keyspace.agreedLevel < .newest else { return [] }
        let isOwn = configuration.highestLevel < .newest
        let others = core.node.links.indices.filter { (levels[$0]?.level ?? .first) < .newest }
        return (isOwn ? [configuration.name] : []) + others.map { name(of: core.node.links[$0].id) }
    }

    /// The level that this node, as leader, can propose now; nil if there is none.
    private var nextLevel: FormatLevel? {
        let agreed = core.node.replica.keyspace.agreedLevel
        guard agreed < configuration.highestLevel, core.node.replica.raft.role == .leader,
            let common = levels.common, common > agreed
        else { return nil }
        return common
    }

    /// When there is something to do about the level.
    private var deadline: Instant {
        core.node.replica.keyspace.agreedLevel > persistedLevel || nextLevel != nil ? nextAttempt : .never
    }

    /// Writes down what was agreed, and as leader proposes what all can agree on.
    private func advance() {
        // It may not succeed at once.
        nextAttempt = now + .seconds(1)
        if core.node.replica.keyspace.agreedLevel > persistedLevel {
            persist(core.node.replica.keyspace.agreedLevel)
        }
        if let nextLevel = nextLevel { submitter.submitInternal(.agree(nextLevel)) }
    }

    /// From now on earlier releases refuse the folder, which may hold what they would misread.
    private func persist(_ level: FormatLevel) {
        do throws(DataFolderError) {
            try DataFolder.raise(to: level, in: configuration.dataDirectory, on: PosixDisk())
            persistedLevel = level
            report(.level(level))
        } catch {
            report(.warning("the agreed level can't be written down: \(error)"))
        }
    }
}

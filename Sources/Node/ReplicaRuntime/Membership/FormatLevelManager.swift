import Consensus
import NodeServices
import NodeSettings
import Platform
package import Primitives
import Replication
import Storage
import Store
import WAL

/// The highest format level that each member supports, as far as this node knows.
package struct MemberLevels {
    /// The highest format level and the software version that a peer reported.
    package struct Release: Equatable {
        package var level: FormatLevel
        /// The peer's software version, if it reported one.
        package var version: String?
    }

    private let own: FormatLevel
    /// What each peer reported, in the order of the node's peer links; nil if the peer's current process has
    /// not reported yet.
    private var peers: [Release?]

    init(own: FormatLevel, peers: Int) {
        self.own = own
        self.peers = [Release?](repeating: nil, count: peers)
    }

    /// Records the format level that a peer reported in its first request after starting.
    mutating func record(_ level: FormatLevel?, version: String? = nil, of index: Int) {
        peers[index] = level.map { Release(level: $0, version: version) }
    }

    package subscript(index: Int) -> Release? { peers[index] }

    /// Reorders the entries after the links have changed. Each element is a link's previous index, if it had
    /// one.
    mutating func reorder(_ indices: [Int?]) { peers = indices.map { $0.flatMap { peers[$0] } } }

    /// Forgets what a peer reported, because the peer may restart with another release.
    mutating func forget(_ index: Int) { peers[index] = nil }

    /// The highest format level that all members support; nil if any member's level is unknown.
    var common: FormatLevel? {
        peers.contains(nil) ? nil : peers.compactMap { $0?.level }.reduce(own, min)
    }

    /// Returns the higher level that a group can adopt, if any. `root` is nil for the root group itself.
    ///
    /// A namespace follows the root group, whatever its own replicas support: it may move to any member, and
    /// members may roll back until the root group's level rises.
    func next(after agreed: FormatLevel, root: FormatLevel?) -> FormatLevel? {
        guard let level = root ?? (agreed < own ? common : nil), level > agreed else { return nil }
        return level
    }
}

/// Tracks the format level (the version of the disk and peer formats) that each member supports. The leader
/// raises the cluster's level once all members support a higher one.
package final class FormatLevelManager: EnvironmentAccess {
    private typealias PendingWrite = BackgroundTask<Result<FormatLevel, DataDirectoryError>>

    private static let retryInterval: Instant.TimeAmount = .seconds(1)
    private static let pollInterval: Instant.TimeAmount = .milliseconds(50)

    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private let submitter: CommandSubmitter
    private let pool: WorkerPool
    /// The format levels that the members support.
    package private(set) var levels: MemberLevels
    /// The format level recorded in the data directory.
    package private(set) var persistedLevel: FormatLevel
    /// The earliest time to check again whether the cluster's format level can be raised.
    private var nextAttempt = Instant.zero
    private var pendingWrite: PendingWrite?
    /// The earliest time to start a write, or to check for its result.
    private var nextWriteCheck: Instant = .zero
    /// In a namespace, returns the level of the root group.
    package var rootLevel: (() -> FormatLevel)?

    init(core: ReplicaCore, submitter: CommandSubmitter, workers: NodeWorkers, persistedLevel: FormatLevel) {
        environment = core.environment
        self.core = core
        self.submitter = submitter
        pool = workers.maintenance
        self.persistedLevel = persistedLevel
        levels = MemberLevels(
            own: core.environment.configuration.maxFormatLevel, peers: core.environment.memberList.peers.count
        )
    }

    func recordPeer(level: FormatLevel?, version: String?, at index: Int) {
        levels.record(level, version: version, of: index)
    }
    func forgetPeer(at index: Int) { levels.forget(index) }
    func reorderPeers(_ oldIndices: [Int?]) { levels.reorder(oldIndices) }

    /// The members that keep the cluster from adopting this release's newest format level, because they do
    /// not support it or have not reported a level.
    var blockingMembers: [String] {
        guard core.keyspace.agreedLevel < .newest else { return [] }
        let isOwn = configuration.maxFormatLevel < .newest
        let others = core.node.links.indices.filter { levels[$0].map { $0.level < .newest } ?? true }
        return (isOwn ? [configuration.name] : []) + others.map { name(of: core.node.links[$0].id) }
    }

    /// The higher format level that this node, as leader, can propose now; nil if there is none.
    private var nextLevel: FormatLevel? {
        let agreed = core.keyspace.agreedLevel
        guard agreed < .newest, core.isLeader, core.isServing else { return nil }
        return levels.next(after: agreed, root: rootLevel?())
    }

    /// When to try next to write the cluster's format level to disk, or to raise it.
    var deadline: Instant {
        let agreed: FormatLevel = core.keyspace.agreedLevel
        return min(
            agreed > persistedLevel ? nextWriteCheck : .never,
            agreed < .newest && nextLevel != nil ? nextAttempt : .never)
    }

    /// Writes the cluster's format level to disk and, on the leader, proposes the highest level that all
    /// members support.
    func advance() {
        guard deadline <= now else { return }
        if core.keyspace.agreedLevel > persistedLevel, nextWriteCheck <= now {
            nextWriteCheck = now + Self.pollInterval
            if let pendingWrite { finish(pendingWrite) } else { persist(core.keyspace.agreedLevel) }
        }
        if let nextLevel = nextLevel, nextAttempt <= now {
            nextAttempt = now + Self.retryInterval
            submitter.submitInternal(.agree(nextLevel))
        }
    }

    /// Records the format level in the data directory. Earlier releases, which could misread the directory,
    /// then refuse to open it. A worker does that, because a slow sync would hold up the heartbeats.
    private func persist(_ level: FormatLevel) {
        let directory: String = configuration.dataDirectory
        pendingWrite = PendingWrite(on: pool) { _ in
            Result { () throws(DataDirectoryError) in
                try DataDirectory.raiseLevel(to: level, in: directory, on: PosixDisk())
                return level
            }
        }
    }

    private func finish(_ write: PendingWrite) {
        guard let result = write.result else { return }
        pendingWrite = nil
        switch result {
        case .success(let level):
            persistedLevel = level
            report(.level(level))
        case .failure(let error):
            nextWriteCheck = now + Self.retryInterval
            report(.warning("can't persist the agreed format level: \(error)"))
        }
    }
}

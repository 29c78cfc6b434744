import Consensus
import NodeCore
import PeerTransport
import Primitives
import Replication
import Store
import WAL

// Which level of forms the cluster may use. Each node says in its requests what it reads, and the leader
// raises the level once all members read a higher one. An earlier release says nothing, and holds it back.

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
    mutating func note(_ text: String?, version: String? = nil, of place: Int) {
        let level = text.flatMap { UInt16($0) }.map { FormatLevel($0) } ?? .first
        peers[place] = Release(level: level, version: version)
    }

    subscript(place: Int) -> Release? { peers[place] }

    /// The links are others: each takes what was known at the place it had, if it had one.
    mutating func move(_ places: [Int?]) { peers = places.map { $0.flatMap { peers[$0] } } }

    /// A peer's process is gone; the next one may be of another release.
    mutating func forget(_ place: Int) { peers[place] = nil }

    /// What all members read; nil if nothing is known of one of them.
    var common: FormatLevel? {
        peers.contains(nil) ? nil : peers.compactMap { $0?.level }.reduce(own, min)
    }
}

extension NodeLoop {
    /// The header in which a node tells what it reads.
    static let levelHeader = "Parley-Level"
    /// The header with its version.
    static let versionHeader = "Parley-Version"

    /// The members for which the newest level of this release waits: who can't read it, or has said nothing.
    var holdingLevelBack: [String] {
        guard node.replica.keyspace.agreedLevel < .newest else { return [] }
        let isOwn = configuration.highestLevel < .newest
        let others = node.links.indices.filter { (levels[$0]?.level ?? .first) < .newest }
        return (isOwn ? [configuration.name] : []) + others.map { name(of: node.links[$0].id) }
    }

    /// The level that this node, as leader, can propose now; nil if there is none.
    private var nextLevel: FormatLevel? {
        let agreed = node.replica.keyspace.agreedLevel
        guard agreed < configuration.highestLevel, node.replica.raft.role == .leader,
            let common = levels.common, common > agreed
        else { return nil }
        return common
    }

    /// When there is something to do about the level.
    var levelDeadline: Instant {
        node.replica.keyspace.agreedLevel > writtenLevel || nextLevel != nil ? looksAtLevelAt : .never
    }

    /// Writes down what was agreed, and as leader proposes what all can agree on.
    func progressLevel() {
        // It may not succeed at once.
        looksAtLevelAt = now + .seconds(1)
        if node.replica.keyspace.agreedLevel > writtenLevel { writeDown(node.replica.keyspace.agreedLevel) }
        if let nextLevel { carryOutUnattended(.agree(nextLevel)) }
    }

    /// From now on earlier releases refuse the folder, which may hold what they would misread.
    private func writeDown(_ level: FormatLevel) {
        do throws(DataFolderError) {
            try DataFolder.raise(to: level, in: configuration.dataDirectory, on: PosixDisk())
            writtenLevel = level
            report(.level(level))
        } catch {
            report(.warning("the agreed level can't be written down: \(error)"))
        }
    }
}

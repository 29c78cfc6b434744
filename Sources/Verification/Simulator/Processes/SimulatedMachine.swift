import Consensus
import NodeCore
import Primitives
import Replication
import Store
import WAL

/// The place where one node runs, with a fixed name, address and start command.
final class SimulatedMachine {
    let index: Int
    let name: String
    let url: String
    /// How far this machine's wall clock is from those of the other machines, in milliseconds.
    let skew: Int64
    var directory: SimulatedDataDirectory
    /// Directories that the operator has moved aside.
    var oldDirectories: [SimulatedDataDirectory] = []
    var process: NodeProcess?
    /// Whether the operator has started this machine and has not retired it since.
    var isInUse = false
    /// Incremented on each start and stop, to cancel an earlier pending start.
    var generation = 0
    /// The name of the member that this machine replaces when it joins.
    var replaces: String?

    init(index: Int, random: inout SeededRandom) {
        self.index = index
        name = "n\(index + 1)"
        url = "http://\(name):1"
        skew = Int64(random.number(in: -20...20))
        directory = SimulatedDataDirectory(seed: random.next())
    }
}

/// A simulated data directory, with what the invariants need to know about its contents.
final class SimulatedDataDirectory {
    static let path = "/data/n"

    let disk: SimulatedDisk
    /// The member that the directory belongs to; nil while the directory is empty.
    var owner: NodeID?
    /// The reason why the node went out of service, if it did. It is stored in the directory, and so survives
    /// restarts.
    var marker: OutOfService?
    /// Identifies the bootstrap or restore that this directory's state comes from. It keeps the history ID
    /// (the cluster's random identity) once the node has learned it.
    var stamp = HistoryStamp()
    /// A hash of each command that was appended to the log in this directory.
    var commands: [EntryKey: UInt64] = [:]
    var hasDurableEntries = false
    var hasDurableIdentity = false

    struct EntryKey: Hashable {
        let index: LogIndex
        let term: Term
    }

    init(seed: UInt64) { disk = SimulatedDisk(seed: seed, directories: ["/data"]) }

    /// Whether the directory holds log entries of a newly bootstrapped cluster, but not yet its history ID
    /// (the cluster's random identity).
    var isAnonymous: Bool { hasDurableEntries && !hasDurableIdentity }
}

/// A running node: a `parley serve`, or one of its namespace replicas.
final class NodeProcess {
    unowned let machine: SimulatedMachine
    let directory: SimulatedDataDirectory
    let id: NodeID
    var node: Node
    var voteEligibility: VoteEligibility
    let log: LogThread
    let checkpoints: CheckpointThread
    private let lock: DirectoryHolder

    var isAlive = true
    /// Whether the node's state was corrupted on purpose.
    var isCorrupted = false
    var wakeAt = Instant.never
    /// The earliest time at which the node may next propose a setup write: raising the data format level, or
    /// recording the initial members.
    var proposesAt = Instant.zero
    var reconciler = ReplicaSetReconciler()
    /// The machine of each peer that has contacted this node.
    var peerMachines: [NodeID: Int] = [:]
    /// Peer requests that await their response.
    var pendingPeerRequests: [UInt64: (call: PeerCall, batch: UInt64)] = [:]
    /// The completion handler of each write. The outcome is nil if the write failed.
    var writes: [UInt64: (Outcome?) -> Void] = [:]
    /// For each read, the revision that was acknowledged before it began.
    var reads: [UInt64: Revision] = [:]
    /// The node's applied index, and its reason for being out of service (if any), as of its last event loop
    /// iteration.
    var checkedIndex = LogIndex.zero
    var outOfService: OutOfService?

    init(
        on machine: SimulatedMachine, _ restored: consuming Restored<SimulatedDisk>, cluster: ClusterID,
        members: [NodeID], incarnation: UInt64, at now: Instant
    ) {
        let replica = restored.replica
        let ownID = replica.raft.id
        let peers = members.filter { $0 != ownID }
        self.machine = machine
        directory = machine.directory
        id = ownID
        node = Node(cluster: cluster, peers: peers, replica: replica, incarnation: incarnation)
        voteEligibility = VoteEligibility(
            localID: ownID, peers: peers, voterState: restored.voterState, newDisk: restored.newDisk, at: now)
        log = LogThread(restored.log)
        checkpoints = CheckpointThread(CheckpointManager(store: restored.checkpoints, cluster: cluster))
        lock = DirectoryHolder(restored.directory)
    }

    var stamp: HistoryStamp { node.replica.keyspace.history }
    var isServing: Bool { node.outOfService == nil && !node.isRemoved }
    var isLeader: Bool { node.replica.raft.role == .leader }

    func forgetRequests() { (pendingPeerRequests, writes) = ([:], [:]) }

    /// One line for traces and failures.
    var summary: String {
        let raft = node.replica.raft
        return "\(machine.name) (member \(id), history \(stamp), \(raft.role) in term \(raft.term), "
            + "applied \(node.replica.keyspace.appliedIndex) of \(raft.lastIndex), "
            + "voters \(raft.configuration.voters)\(raft.abstains ? ", no vote" : "")"
            + "\(node.isRemoved ? ", removed" : "")\(node.outOfService.map { ", \($0)" } ?? ""))"
    }
}

// Recovers a replica from a data directory: verifies that the directory belongs to this node, loads the
// newest valid checkpoint and replays the log.
public import Consensus
public import Primitives
public import Store
public import WAL

/// The expected owner of a data directory, and the replica's options.
public struct RestoreSettings: Sendable {
    /// The path of the data directory.
    public var dataDirectory: String
    /// The node's name, for error messages.
    public var nodeName: String
    /// The cluster that the node belongs to.
    public var cluster: ClusterID
    /// The IDs of the initial members; empty if the data directory must provide them.
    public var voters: [NodeID]
    /// The Raft options, including the node's ID.
    public var options: Raft.Options
    /// The replica's limits.
    public var replicaLimits = Replica.Limits()
    /// The log's size limits.
    public var logLimits = WAL.Limits()
    /// The store's limits, which must be the same on all members of the Raft group.
    public var storeLimits = Store.Limits()
    /// A random disk ID, assigned if the data directory is empty or has lost data. If it is set, the node
    /// does not vote until it has queried its peers: see ``VoteEligibility``. Nil for a node that bootstraps
    /// a cluster alone.
    public var newDisk: UInt64?
    /// Whether the node is known to have peers, even if its data and the initial members suggest otherwise.
    public var hasPeers = false
    /// Whether the whole log is treated as committed, for recovery after the quorum is lost.
    public var commitsWholeLog = false
    /// The state at the log's start, if it has no checkpoint. The caller must then have one written.
    public var seed: Keyspace?

    /// Creates settings with the default limits.
    public init(
        dataDirectory: String, nodeName: String, cluster: ClusterID, voters: [NodeID], options: Raft.Options
    ) {
        self.dataDirectory = dataDirectory
        self.nodeName = nodeName
        self.cluster = cluster
        self.voters = voters
        self.options = options
    }
}

/// The reason why a node can't start from its data directory, with advice.
public struct RestoreError: Error, Sendable, Equatable, CustomStringConvertible {
    /// The message for the operator.
    public let description: String
    /// Whether data is lost or unreadable, so that neither a retry nor other settings can help.
    public let isDamage: Bool

    init(_ description: String, isDamage: Bool = false) {
        self.description = description
        self.isDamage = isDamage
    }

    init(cause: any Error) { self.init("\(cause)", isDamage: Self.isDamage(cause)) }

    private static func isDamage(_ cause: any Error) -> Bool {
        switch cause {
        case DataDirectoryError.damaged, DataDirectoryError.unidentified, WALError.corrupt, WALError.absent:
            true
        case DataDirectoryError.disk(let error), WALError.disk(let error): isDamage(error)
        case let error as DiskError: [DiskError.noEntry, DiskError.inputOutput].contains(error.code)
        default: false
        }
    }
}

/// The state recovered from a data directory. Frozen, so that the caller can consume its fields separately.
@frozen public struct Restored<D: Disk>: ~Copyable {
    /// The data directory, locked for as long as this value exists.
    public var directory: DataDirectory<D>
    /// The log, open for appending.
    public var log: WriteAheadLog<D>
    /// The checkpoints.
    public var checkpoints: CheckpointStore<D>
    /// The replica, with all known committed entries applied and the later entries still unapplied.
    public var replica: Replica
    /// The recorded state that says whether the node may vote. Nil if none is recorded, in which case the
    /// node may vote.
    public var voterState: VoterState?
    /// The random disk ID to assign if the data directory has lost data; see ``RestoreSettings/newDisk``.
    public var newDisk: UInt64?
    /// Recovery messages for the operator.
    public var notes: [String]

    /// Moves the replica out, so that this value does not keep its memory alive.
    public mutating func takeReplica() -> Replica {
        defer { replica.clear() }
        return replica
    }
}

/// Opens the data directory and replays the log up to the last entry known to be committed. An empty
/// directory is initialized for this node with an empty state.
///
/// - Parameters:
///   - seed: the random seed for Raft and for a new directory's identity.
public func restore<D: Disk>(
    _ settings: RestoreSettings, disk: D, seed: UInt64, now: Instant
) throws(RestoreError) -> Restored<D> {
    let (cluster, localID) = (settings.cluster, settings.options.id)
    let directory: DataDirectory<D>
    let identity: DirectoryIdentity
    var voterState: VoterState?
    do throws(DataDirectoryError) {
        var opened = try DataDirectory(disk: disk, path: settings.dataDirectory)
        try opened.verify(cluster: nil, node: nil, nodeName: settings.nodeName)
        try opened.verify(cluster: cluster, node: localID, nodeName: settings.nodeName)
        if let newDisk = settings.newDisk {
            voterState = try loadVoterState(in: opened, newDisk, disk)
        }
        if opened.identity == nil {
            try removeLeftovers(in: opened, disk)
            try opened.initialise(
                as: DirectoryIdentity(
                    cluster: cluster, node: localID, nodeName: settings.nodeName, group: .first,
                    salt: UInt32(truncatingIfNeeded: seed)),
                limits: settings.logLimits)
        }
        guard let known = opened.identity else { throw .unidentified(path: settings.dataDirectory) }
        identity = known
        directory = opened
    } catch {
        throw RestoreError(cause: error)
    }
    let checkpoints = CheckpointStore(disk: disk, directory: directory.checkpointDirectory)
    var notes: [String] = []
    do {
        try checkpoints.removeLeftovers()
        var log = try WriteAheadLog(
            disk: disk, directory: directory.logDirectory, identity: identity,
            limits: settings.logLimits)
        notes += log.recovered.notes
        if log.recovered.loss != nil, let newDisk = settings.newDisk {
            // Record that this node must not vote before writing to the log, which erases the evidence.
            voterState = VoterState(disk: newDisk, hasVote: false)
            try voterState?.write(to: directory.path, on: disk)
        }
        var base = try newestCheckpoint(checkpoints, settings, notes: &notes)
        let position = base.reference.position
        let isPast = position.index > log.terms.lastIndex
        let differs =
            position.index >= log.terms.base.index && log.terms.term(at: position.index) != position.term
        if isPast || differs {
            // A reset erases the evidence of a loss.
            try requirePeers(toRepair: log.recovered.loss, settings, base.keyspace)
            // The node crashed after a leader's snapshot became durable, but before the log was reset.
            try log.reset(to: base.reference.position, hardState: log.hardState)
        }
        guard log.terms.firstIndex <= base.keyspace.appliedIndex.next else {
            throw RestoreError(
                "the log in \(directory.logDirectory) begins at entry \(log.terms.firstIndex), but the "
                    + "newest valid checkpoint ends at \(base.keyspace.appliedIndex): a checkpoint is "
                    + "missing or damaged", isDamage: true)
        }
        // Remove the damaged checkpoints, so that they are not mistaken for valid ones later. An older
        // checkpoint and the log contain the same data.
        for position in base.damaged { try checkpoints.remove(position) }
        var abstains = settings.newDisk != nil
        if isPlanted(.emptyDiskVotes), voterState?.hasVote == false { abstains = false }
        let replica = try replay(settings, &log, &base, abstains: abstains, seed: seed, now: now)
        let isAlone = abstains && !replica.raft.abstains
        try requirePeers(toRepair: log.recovered.loss, settings, replica.keyspace)
        if isAlone, voterState?.hasVote == false {
            voterState?.hasVote = true
            try voterState?.write(to: directory.path, on: disk)
        }
        return Restored(
            directory: directory, log: log, checkpoints: checkpoints, replica: replica,
            voterState: voterState,
            newDisk: isAlone ? nil : settings.newDisk, notes: notes)
    } catch let error as RestoreError {
        throw error
    } catch {
        throw RestoreError(cause: error)
    }
}

private func hasPeers(_ settings: RestoreSettings, _ keyspace: Keyspace) -> Bool {
    let list: ClusterMembers = keyspace.memberList
    return settings.hasPeers || (list.version > 0 ? list.active.count : settings.voters.count) > 1
}

/// Keeps a replica from serving without acknowledged writes. Offline tools may still read it.
private func requirePeers(toRepair loss: LogLoss?, _ settings: RestoreSettings, _ keyspace: Keyspace)
    throws(RestoreError)
{
    guard let loss, loss.isCertain, settings.newDisk != nil, !hasPeers(settings, keyspace) else { return }
    throw RestoreError(
        "\(loss.reason), and there is no other replica to repair it from: restore a backup, or save the "
            + "remaining data with parley recover", isDamage: true)
}

/// Whether a data directory that lacks its identity file nevertheless holds a node's log. If so, nothing in
/// the directory may be removed.
func hasLostIdentity<D: Disk>(_ directory: borrowing DataDirectory<D>, _ disk: D) throws(DiskError) -> Bool {
    let names = try disk.list(directory.path)
    guard names.contains("log"), !names.contains("identity.tmp") else { return false }
    return try disk.list(directory.logDirectory).contains { $0.hasSuffix(".log") }
}

/// Removes the files left by an interrupted attempt to initialize the data directory with a state.
private func removeLeftovers<D: Disk>(
    in directory: borrowing DataDirectory<D>, _ disk: D
) throws(DataDirectoryError) {
    do throws(DiskError) {
        guard try disk.list(directory.path).contains("checkpoints"), try !hasLostIdentity(directory, disk)
        else {
            return
        }
        try CheckpointStore(disk: disk, directory: directory.checkpointDirectory).removeAll()
    } catch {
        throw .disk(error)
    }
}

/// Returns the directory's voter state. A new directory gets its voter state before its identity file, so an
/// identity file without a voter state means that an older release created the directory.
private func loadVoterState<D: Disk>(
    in directory: borrowing DataDirectory<D>, _ newDisk: UInt64, _ disk: D
) throws(DataDirectoryError) -> VoterState? {
    guard directory.identity == nil else { return try VoterState.read(from: directory.path, on: disk) }
    let voterState = VoterState(disk: newDisk, hasVote: false)
    do throws(DiskError) {
        try voterState.write(to: directory.path, on: disk)
    } catch {
        throw .disk(error)
    }
    return voterState
}

/// The state from which replay starts, and its checkpoint.
private struct Base {
    var keyspace: Keyspace
    var reference: SnapshotReference
    /// The checkpoints that could not be loaded.
    var damaged: [LogPosition] = []
}

/// Loads the newest valid checkpoint, or the empty state. The log reaches back to the oldest retained
/// checkpoint.
private func newestCheckpoint<D: Disk>(
    _ store: CheckpointStore<D>, _ settings: RestoreSettings, notes: inout [String]
) throws -> Base {
    var damaged: [LogPosition] = []
    for candidate in try store.list() {
        do {
            let (keyspace, header) = try store.load(candidate.position, limits: settings.storeLimits)
            guard header.cluster == settings.cluster else {
                throw RestoreError("checkpoint \(candidate.position) belongs to another cluster")
            }
            let configuration = try Configuration(decoding: header.configuration)
            return Base(
                keyspace: keyspace,
                reference: SnapshotReference(position: candidate.position, configuration: configuration),
                damaged: damaged)
        } catch let error as RestoreError {
            throw error
        } catch let error as DiskError {
            throw error
        } catch {
            notes.append("checkpoint \(candidate.position) is damaged and not used: \(error)")
            damaged.append(candidate.position)
        }
    }
    let first = Configuration(voters: settings.voters)
    if let seed = settings.seed {
        let position: LogPosition = LogPosition(index: seed.appliedIndex, term: seed.appliedTerm)
        return Base(
            keyspace: seed, reference: SnapshotReference(position: position, configuration: first),
            damaged: damaged)
    }
    return Base(
        keyspace: Keyspace(limits: settings.storeLimits, level: .first),
        reference: SnapshotReference(position: .origin, configuration: first),
        damaged: damaged)
}

extension CheckpointStore {
    /// Reads a whole checkpoint.
    public func load(
        _ position: LogPosition, limits: Store.Limits = Store.Limits()
    ) throws -> (Keyspace, CheckpointHeader) {
        let file = try read(position)
        var reader = Store.CheckpointReader(limits: limits)
        var offset = 0
        while offset < file.checkpoint.bytes {
            let chunk = try file.read(at: offset, count: 1 << 20)
            if chunk.isEmpty { break }
            try reader.receive(chunk)
            offset += chunk.count
        }
        let keyspace = try reader.finish()
        guard let header = reader.header else { throw CheckpointError.truncated }
        return (keyspace, header)
    }
}

/// Applies the log up to the known commit index, and passes the remaining entries to the replica.
private func replay<D: Disk>(
    _ settings: RestoreSettings, _ log: inout WriteAheadLog<D>, _ base: inout Base, abstains: Bool,
    seed: UInt64, now: Instant
) throws -> Replica {
    var hardState = log.hardState
    hardState.commit = max(
        hardState.commit, base.keyspace.appliedIndex, settings.commitsWholeLog ? log.terms.lastIndex : .zero)
    let commit = min(hardState.commit, max(log.terms.lastIndex, base.keyspace.appliedIndex))
    var members = base.reference.configuration
    var logBytes = 0
    var journals = ShardJournals(of: base.keyspace, maxBytes: settings.replicaLimits.backupJournalBytes)
    while base.keyspace.appliedIndex < commit {
        let first = base.keyspace.appliedIndex.next
        for entry in try log.entries(from: first, to: commit.next, maxBytes: 4 << 20) {
            logBytes += entry.payload.count + 40
            switch entry.kind {
            case .command:
                if isPlanted(.adoptsDamagedIndex), base.damaged.contains(where: { $0.index >= entry.index }) {
                    base.keyspace.skip(index: entry.index, term: entry.term)
                    break
                }
                journals.apply(entry, to: &base.keyspace)
            case .configuration:
                members = try Configuration(decoding: entry.payload)
                base.keyspace.skip(index: entry.index, term: entry.term)
            case .noop:
                base.keyspace.skip(index: entry.index, term: entry.term)
            }
        }
    }
    var tail: [Entry] = []
    while (tail.last?.index ?? commit) < log.terms.lastIndex {
        let first = (tail.last?.index ?? commit).next
        tail += try log.entries(from: first, to: log.terms.lastIndex.next, maxBytes: 4 << 20)
    }
    var restored = Raft.Restored(
        hardState: hardState, snapshot: base.reference, log: log.terms,
        configurations: log.recovered.configurations)
    if isPlanted(.forgetsLoggedMembers) { restored.configurations = [] }
    // A single-node cluster has no peers that could confirm its state, so its node never abstains from
    // voting.
    restored.abstains = abstains && hasPeers(settings, base.keyspace)
    if restored.abstains { restored.lostTail = log.recovered.lostTail }
    if let index = TermFingerprint.index(in: log.terms) {
        // An unreadable entry that a checkpoint covers must not prevent the start.
        restored.fingerprint = (try? log.entries(from: index, to: index.next))?.first.map(
            TermFingerprint.init)
    }
    let raft = Raft(options: settings.options, restored: restored, seed: seed, now: now)
    var replica: Replica = Replica(
        raft: raft, keyspace: base.keyspace, configuration: members, tail: tail, checkpoint: base.reference,
        limits: settings.replicaLimits, logBytes: tail.reduce(logBytes) { $0 + $1.payload.count + 40 },
        now: now)
    replica.adopt(journals)
    return replica
}

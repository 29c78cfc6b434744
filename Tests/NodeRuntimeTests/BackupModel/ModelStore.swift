import Consensus
import Platform
import Primitives
import Security
import Store
import Testing
import WAL

@testable import Backups
@testable import NodeSettings
@testable import ReplicaRuntime
@testable import Storage

/// A virtual clock that can be set, and that remembers when it has shown what.
final class ModelClock {
    static let day: Int64 = 86_400_000

    private(set) var real: Int64 = 1_800_000_000_000
    private(set) var settings: [(since: Int64, offset: Int64)] = [(0, 0)]

    var offset: Int64 { settings[settings.count - 1].offset }
    var wall: WallTime { WallTime(milliseconds: real + offset) }

    func advance(by milliseconds: Int64) { real += milliseconds }
    func set(offset: Int64) { settings.append((real, offset)) }

    /// Returns the real times at which the clock has shown a time, or would have without an undone step.
    func moments(of time: WallTime) -> Set<Int64> {
        var moments: Set<Int64> = []
        for (index, setting) in settings.enumerated() {
            let next = settings.dropFirst(index + 1).first
            var offsets = [setting.offset]
            if index > 0, let next, next.offset == settings[index - 1].offset { offsets.append(next.offset) }
            let period = setting.since..<(next?.since ?? real + 1)
            moments.formUnion(offsets.map { time.milliseconds - $0 }.filter { period.contains($0) })
        }
        return moments
    }
}

/// One history of a store: a real state and the real backup workers, beside a model of its keys.
final class ModelStore {
    typealias Keys = [UInt8: UInt8]

    let name: String
    var history: HistoryID { state.backupHistory! }
    /// Wraps the destination, to make calls fail.
    var wrap: (any BackupDestination) -> any BackupDestination = { $0 }
    private(set) var lag = BackupLag(origin: .zero)
    private var term = Term(1)
    var description = StoreDescription()
    private(set) var state: Keyspace
    private(set) var closedAt = Int64.max
    private var versions: [(since: Int64, keys: Keys)]
    private let cluster: ClusterID
    private let clock: ModelClock
    private let directory: TemporaryDirectory
    private var node = "n1"
    private var manifest = ManifestWriter()
    /// The last entry that was copied, and those after it.
    private var log: [Entry] = []
    private var seenHistories: [HistoryID] = []
    private var wholeLog: [Entry] = []
    private var base: BaseID?

    init(_ name: String, history: HistoryID, cluster: ClusterID, clock: ModelClock, parent: ModelStore?)
        throws
    {
        self.name = name
        self.cluster = cluster
        self.clock = clock
        directory = try TemporaryDirectory()
        state = parent?.state ?? Keyspace()
        versions = [(clock.real, parent?.keys ?? [:])]
        term = max(term, state.appliedTerm)
        if parent != nil { state.beginNewHistory() }
        apply(.coordinate(.agree(.newest)))
        apply(.act(IdentifyHistory { $0.id = history }))
    }

    /// Copies another store's disk. With a standby's state, it continues that as a new history instead.
    init(
        copying other: ModelStore,
        promoting followed: (state: Keyspace, history: HistoryID, cluster: ClusterID)? = nil
    ) throws {
        (name, description, clock, wrap) = (other.name, other.description, other.clock, other.wrap)
        cluster = followed?.cluster ?? other.cluster
        directory = try TemporaryDirectory()
        state = followed?.state ?? other.state
        term = state.appliedTerm
        versions = followed.map { [(other.clock.real, Self.keys(of: $0.state))] } ?? other.versions
        (log, wholeLog) = (other.log, other.wholeLog)
        guard let followed else { return }
        state.beginNewHistory()
        apply(.act(IdentifyHistory { $0.id = followed.history }))
    }

    static func keys(of state: Keyspace) -> Keys {
        var keys: Keys = [:]
        _ = state.forEach(in: .all) { row in
            keys[row.key[0]] = row.value[0]
            return true
        }
        return keys
    }

    /// The keys at a moment and after it.
    func keys(since moment: Int64) -> [Keys] {
        [keys(at: moment)].compactMap(\.self) + versions.filter { $0.since > moment }.map(\.keys)
    }

    /// Begins a term, as every start does.
    func elect() {
        term = Term(term.rawValue + 1)
        append(Entry(index: state.appliedIndex.next, term: term, kind: .noop, payload: []))
    }

    /// Returns the file for which a replica would propose a new history.
    func foreignFile(in location: ScheduledBackups) throws -> BackupFileName? {
        _ = try wrap(try location.open()).list()
        let audit = try BackupAudit(of: plan(in: location), for: owner, manifest: nil)
        seenHistories = hasBackup ? audit.otherHistories : []
        return audit.coverage.foreignFile(to: state.logChain, at: state.appliedIndex)
    }

    /// Returns whether the store has accepted the reason.
    func branch(to id: HistoryID, because file: BackupFileName?, generation: UInt64) -> Bool {
        var action = BranchBackups()
        (action.from, action.to, action.generation) = (history, id, generation)
        (action.foreignIndex, action.foreignDigest) = (LogIndex(file?.last ?? 0), file?.digest)
        apply(.act(action))
        guard history == id else { return false }
        seenHistories = []
        (base, manifest, lag) = (nil, ManifestWriter(), BackupLag(origin: .zero))
        lag.recordApplied(state.appliedIndex, asOf: .zero)
        return true
    }

    var hasBackup: Bool { base != nil }
    var keys: Keys { versions[versions.count - 1].keys }
    var createdAt: Int64 { versions[0].since }
    var claim: BackupMarker.Claim {
        .init(
            history: history, index: state.appliedIndex, until: clock.wall,
            digest: state.logChain.digest(at: state.appliedIndex))
    }
    private var owner: BackupOwner { BackupOwner(node: node, writer: 1, history: history) }

    func keys(at moment: Int64) -> Keys? {
        moment > closedAt ? nil : versions.last { $0.since <= moment }?.keys
    }

    func apply(_ operation: Store.Operation) {
        let command = Command(requestID: .none, time: clock.wall, operation: operation)
        append(Entry(index: state.appliedIndex.next, term: term, kind: .command, payload: command.encode()))
    }

    private func append(_ entry: Entry) {
        state.replay(entry)
        log.append(entry)
        wholeLog.append(entry)
        lag.recordApplied(entry.index, asOf: .zero)
    }

    func put(_ key: UInt8, _ value: UInt8) {
        apply(.put(key: [key], value: [value], guard: nil, returnPrevious: false))
        versions.append((clock.real, keys.merging([key: value]) { $1 }))
    }

    /// Proposes what a leader does when its clock has been set.
    func recordStep(from time: WallTime) {
        if state.lastTime > clock.wall { apply(.coordinate(.timers(.rewind(term: Term(1), to: clock.wall)))) }
        var step = RecordClockStep()
        step.from = time
        step.to = clock.wall
        apply(.act(step))
    }

    func backUp(to location: ScheduledBackups, isFull: Bool = false, audits: Bool = false) throws {
        let plan = plan(in: location)
        let destination = wrap(try plan.open())
        var current = try #require(
            BackupManifest(of: state, cluster: cluster, store: description, node: node))
        current.seenHistories = seenHistories
        manifest.update(current)
        try manifest.flush(to: destination)
        var resumed: BaseID?
        if base == nil,
            let start = BackupCoverage(try destination.list().compactMap { BackupFileName($0) }, for: owner)
                .resumeIndex(logBase: .zero)
        {
            (log, resumed) = (wholeLog.filter { $0.index >= start }, .empty)
        }
        if let base = base ?? resumed, log.count > 1 {
            let origin = IncrementalFile.Origin(
                writer: 1, history: history, base: base, previous: .init(log[0]))
            try IncrementalCopy(
                changes: .init(
                    header: .init(cluster: cluster, until: clock.wall, origin: origin),
                    entries: Array(log[1...])),
                name: owner.name(
                    .changes(first: log[1].index.rawValue, last: state.appliedIndex.rawValue),
                    at: clock.wall, in: state.logChain),
                plan: plan, reserve: 0, reports: try Mailbox(capacity: 1), manifest: manifest
            ).write(to: destination)
            lag.recordIncremental(after: log[0].index, upTo: state.appliedIndex)
        }
        log.removeFirst(log.count - 1)
        let audit = audits ? try BackupAudit(of: plan, for: owner, manifest: manifest) : nil
        if isFull || base == nil || audit?.coverage.reaches(state.appliedIndex) == false {
            try writeFull(plan)
        }
    }

    func move(to other: String, in location: ScheduledBackups) throws {
        try writeFinal(location)
        node = other
        manifest = ManifestWriter()
        try backUp(to: location, isFull: true)
    }

    func close(in location: ScheduledBackups) throws {
        try writeFinal(location)
        closedAt = clock.real
    }

    private func plan(in location: ScheduledBackups) -> ScheduledBackups {
        name == Namespace.defaultName ? location : location.inSubdirectory("ns-\(name)")
    }

    private func writeFinal(_ location: ScheduledBackups) throws {
        try backUp(to: location)
        try BackupMarker(history: history, claims: [claim]).write(
            to: plan(in: location).open(), node: node, isFinal: true)
    }

    private func writeFull(_ plan: ScheduledBackups) throws {
        let checkpoints = CheckpointStore(disk: PosixDisk(), directory: directory.path)
        let position = LogPosition(index: state.appliedIndex, term: state.appliedTerm)
        if try !checkpoints.list().contains(where: { $0.position == position }) {
            var writer = Store.CheckpointWriter(state, cluster: cluster)
            var file = try checkpoints.write(position, from: .own)
            while let chunk = writer.next() { try file.append(chunk) }
            _ = try file.finish()
        }
        let job = BackupJob(
            position: position, plan: plan, owner: owner, directory: directory.path, members: [node],
            time: clock.wall, changesSince: clock.wall, manifest: manifest, chain: state.logChain,
            applied: state.appliedIndex)
        let copy = BackupCopy(
            source: SnapshotFile(try checkpoints.read(position)), job: job, reports: try Mailbox(capacity: 4),
            pacer: BulkPacer())
        var transfer = try copy.begin(in: wrap(plan.open()))
        while try transfer.upload?.advance(from: copy.source) != nil {}
        _ = copy.finish(transfer)
        base = transfer.base.id
        lag.recordRestorable(position.index)
    }
}

// Shared test support: temporary directories, loops on their own threads, and value builders.

import API
import Consensus
import Glibc
import HTTP
import NodeSettings
import Platform
import Primitives
import Replication
import Storage
import Store
import Testing
import WAL

@testable import NodeServices
@testable import ReplicaRuntime

/// A temporary directory that is deleted with its owner.
final class TemporaryDirectory {
    let path: String

    init() throws {
        let parent = getenv("TMPDIR").map { String(cString: $0) } ?? "/tmp"
        path = "\(parent)/parley-node-\(Entropy.seed())"
        try Files.createDirectory(path)
    }

    deinit { Self.clear(path) }

    private static func clear(_ path: String) {
        for name in (try? Files.list(path)) ?? [] where unlink("\(path)/\(name)") != 0 {
            clear("\(path)/\(name)")
        }
        rmdir(path)
    }
}

/// Segments of 16 KiB, so that a few entries fill one.
let smallLog = WAL.Limits(
    segmentBytes: 16 << 10, spareSliceBytes: 4 << 10, markSpacing: 1 << 10, readBytes: 4 << 10)

let identity = DirectoryIdentity(
    cluster: ClusterID(7), node: NodeID(1), nodeName: "n1", group: .first, salt: 0x5a17)

/// Creates an empty log in the directory.
func newLog<D: Disk>(in directory: TemporaryDirectory, on disk: D) throws -> WriteAheadLog<D> {
    try WriteAheadLog.create(disk: disk, directory: directory.path, identity: identity, limits: smallLog)
    return try WriteAheadLog(disk: disk, directory: directory.path, identity: identity, limits: smallLog)
}

func entry(_ index: UInt64, term: UInt64 = 1, bytes: Int = 100) -> Entry {
    Entry(
        index: LogIndex(index), term: Term(term), kind: .command,
        payload: [UInt8](repeating: UInt8(truncatingIfNeeded: index), count: bytes))
}

/// Returns a message that is identified by its round.
func markerMessage(_ round: UInt64) -> Message {
    Message(from: NodeID(1), to: NodeID(2), term: Term(1), body: .heartbeatResponse(round: round))
}

func round(of message: Message) -> UInt64? {
    guard case .heartbeatResponse(let round) = message.body else { return nil }
    return round
}

func put(_ key: String, _ value: String, number: UInt64) -> Command {
    Command(
        requestID: RequestID(high: 1, low: number), time: WallTime(milliseconds: Int64(number)),
        operation: .put(key: Array(key.utf8), value: Array(value.utf8), guard: nil, returnPrevious: false))
}

/// Returns a store after `count` commands, each of which writes its own key.
func keyspace(_ count: UInt64, valueBytes: Int = 20, level: FormatLevel = .newest) -> Keyspace {
    var keyspace = Keyspace(level: level)
    for number in 0..<count {
        let value = String(repeating: "v", count: valueBytes)
        let command = put("key-\(number)", value, number: number)
        _ = keyspace.apply(command, index: LogIndex(number + 1), term: Term(1))
    }
    return keyspace
}

func reference(_ index: UInt64, term: UInt64 = 1) -> SnapshotReference {
    SnapshotReference(
        position: LogPosition(index: LogIndex(index), term: Term(term)),
        configuration: Configuration(voters: [NodeID(1), NodeID(2), NodeID(3)]))
}

func handle(_ slot: UInt32) -> RequestHandle { RequestHandle(slot: slot, generation: 1) }

extension Instant {
    static func milliseconds(_ count: Int) -> Instant { .zero + .milliseconds(count) }
}

/// Reads reports from a mailbox one by one.
final class Reports {
    struct Missing: Error {}

    let mailbox: Mailbox<ReplicaInput>
    private var taken: [ReplicaInput] = []

    init(capacity: Int = 1024) throws { mailbox = try Mailbox(capacity: capacity) }

    /// Returns the next report that `pick` selects, dropping those before it.
    func next<Result>(within span: Instant.TimeAmount = .seconds(20), _ pick: (ReplicaInput) -> Result?)
        throws
        -> Result
    {
        let deadline = Clock.now() + span
        while true {
            while !taken.isEmpty {
                if let result = pick(taken.removeFirst()) { return result }
            }
            mailbox.wait(until: deadline, into: &taken)
            if taken.isEmpty { throw Missing() }
        }
    }
}

func makePool() throws -> WorkerPool { try WorkerPool(named: "test", maxThreads: 1) }

extension WorkQueue {
    func takeAll() -> [Element] {
        var elements: [Element] = []
        drain(into: &elements)
        return elements
    }
}

/// Runs a ``LogWorker``, by default on its own thread.
final class DiskRunner {
    let inbox: WorkQueue<LogCommand>
    let reports: Reports
    private let worker: WorkerHandle

    init<D: Disk & Sendable>(
        _ log: consuming WriteAheadLog<D>, on pool: WorkerPool? = nil, delay: InjectedDiskDelay? = nil
    ) throws {
        inbox = WorkQueue(capacity: 1024)
        reports = try Reports()
        let loop = LogWorker(log: log, inbox: inbox, reports: reports.mailbox, injectedDelay: delay)
        worker = try (pool ?? makePool()).start(loop, reading: inbox)
    }

    func post(_ command: LogCommand) { inbox.deliver(command) }

    /// Posts entries and waits until they are on disk.
    func persist(_ sequence: UInt64, _ entries: [Entry], hardState: HardState? = nil) throws {
        post(.persist(Persist(sequence: sequence, hardState: hardState, entries: entries)))
        _ = try reports.next { if case .log(.persisted(sequence, _), _) = $0 { true } else { nil } }
    }

    func stop() {
        inbox.deliver(.stop)
        worker.join()
    }

    deinit { stop() }
}

/// Runs a ``CheckpointWorker`` on its own thread, in its own directory.
final class CheckpointRunner {
    let directory: TemporaryDirectory
    let store: CheckpointStore<PosixDisk>
    let inbox: WorkQueue<CheckpointCommand>
    let reports: Reports
    private let worker: WorkerHandle

    init(cluster: UInt64 = 7, memoryLimit: Int = .max) throws {
        directory = try TemporaryDirectory()
        store = CheckpointStore(disk: PosixDisk(), directory: directory.path)
        inbox = WorkQueue(capacity: 1024)
        reports = try Reports()
        let loop = CheckpointWorker(
            store: store, cluster: ClusterID(cluster), inbox: inbox, reports: reports.mailbox,
            memory: MemoryBudget(limit: memoryLimit))
        worker = try makePool().start(loop, reading: inbox)
    }

    func post(_ command: CheckpointCommand) { inbox.deliver(command) }

    deinit {
        inbox.deliver(.stop)
        worker.join()
    }
}

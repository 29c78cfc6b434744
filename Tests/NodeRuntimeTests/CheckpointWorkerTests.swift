import Consensus
import Platform
import Primitives
import Replication
import Storage
import Store
import Testing
import Transport
import WAL

@testable import ReplicaRuntime

@Suite(.timeLimit(.minutes(1))) struct CheckpointWorkerTests {
    private struct Written {
        var reference: SnapshotReference
        var cutBelow: LogIndex
        var bytes: Int
    }

    private func write(_ keyspace: Keyspace, with runner: CheckpointRunner) throws -> Written {
        runner.post(.write(keyspace, reference(keyspace.appliedIndex.rawValue)))
        return try runner.reports.next { report in
            guard case .checkpoint(.written(let reference, let cutBelow, let bytes, _)) = report else {
                return nil
            }
            return Written(reference: reference, cutBelow: cutBelow, bytes: bytes)
        }
    }

    /// Returns a chunk of a checkpoint; nil if there is no such checkpoint.
    private func part(
        _ index: UInt64, _ offset: UInt64, _ count: UInt64, of runner: CheckpointRunner
    ) throws -> (bytes: [UInt8], total: UInt64)? {
        let position = LogPosition(index: LogIndex(index), term: Term(1))
        runner.post(.serve(PeerRequestID(4), position, offset: offset, count: count))
        return try runner.reports.next { report -> (bytes: [UInt8], total: UInt64)?? in
            guard case .checkpoint(.part(let told, let start, let bytes, let total)) = report else {
                return nil
            }
            #expect(told == PeerRequestID(4) && start == offset)
            return .some(bytes.map { ($0, total) })
        }
    }

    /// Fetches a whole checkpoint in chunks.
    private func fetch(_ index: UInt64, from runner: CheckpointRunner, step: UInt64) throws -> [UInt8] {
        var whole: [UInt8] = []
        while let (bytes, total) = try part(index, UInt64(whole.count), step, of: runner), !bytes.isEmpty {
            whole += bytes
            if whole.count == total { break }
        }
        return whole
    }

    /// Feeds a snapshot's chunks to the runner, and returns its state or the reason for its rejection.
    private func receive(
        _ parts: [[UInt8]], as reference: SnapshotReference, by runner: CheckpointRunner
    ) throws -> Result<Keyspace, SnapshotRejected> {
        runner.post(.beginReceiving(reference))
        var offset: UInt64 = 0
        for (index, bytes) in parts.enumerated() {
            runner.post(.receive(reference, offset: offset, bytes: bytes, isLast: index == parts.count - 1))
            offset += UInt64(bytes.count)
        }
        return try outcome(of: reference, by: runner)
    }

    private func outcome(
        of reference: SnapshotReference, by runner: CheckpointRunner
    ) throws -> Result<Keyspace, SnapshotRejected> {
        try runner.reports.next { report in
            switch report {
            case .checkpoint(.snapshotLoaded(let keyspace, reference)): .success(keyspace)
            case .checkpoint(.snapshotFailed(reference, let reason)):
                .failure(SnapshotRejected(reason: reason))
            default: nil
            }
        }
    }

    private struct SnapshotRejected: Error {
        var reason: String
    }

    private func split(_ bytes: [UInt8], every step: Int) -> [[UInt8]] {
        stride(from: 0, to: bytes.count, by: step).map { Array(bytes[$0..<min($0 + step, bytes.count)]) }
    }

    private func reason(_ result: Result<Keyspace, SnapshotRejected>) -> String {
        if case .failure(let rejected) = result { rejected.reason } else { "it was installed" }
    }

    @Test func `a checkpoint is written, served in parts and received as the same state`() throws {
        let leader = try CheckpointRunner()
        let state = keyspace(4_000, valueBytes: 200)
        let written = try write(state, with: leader)
        #expect(written.reference == reference(4_000))
        #expect(
            try leader.store.list() == [
                Checkpoint(position: written.reference.position, bytes: written.bytes)
            ])

        let bytes = try fetch(4_000, from: leader, step: 100_000)
        #expect(bytes.count == written.bytes)
        let follower = try CheckpointRunner()
        let result = try receive(split(bytes, every: 70_000), as: written.reference, by: follower)
        #expect(try result.get().digest == state.digest)
        // The snapshot is durable, and is now one of the follower's own checkpoints.
        #expect(try follower.store.list() == leader.store.list())
        #expect(try fetch(4_000, from: follower, step: 1 << 20) == bytes)
    }

    @Test func `a read past the end is empty, and a missing checkpoint returns nil`() throws {
        let runner = try CheckpointRunner()
        let written = try write(keyspace(10), with: runner)
        let end = UInt64(written.bytes)
        #expect(try part(10, end - 1, 100, of: runner)?.bytes.count == 1)
        for offset in [end, end + 1, 1 << 63, .max] as [UInt64] {
            let response = try part(10, offset, 100, of: runner)
            #expect(response?.bytes == [] && response?.total == end)
        }
        #expect(try part(11, 0, 100, of: runner) == nil)
        #expect(try part(.max, 0, 100, of: runner) == nil)
    }

    @Test func `the log is truncated only below the older of two checkpoints`() throws {
        let runner = try CheckpointRunner()
        #expect(try write(keyspace(10), with: runner).cutBelow == .zero)
        #expect(try write(keyspace(20), with: runner).cutBelow == LogIndex(11))
        #expect(try write(keyspace(30), with: runner).cutBelow == LogIndex(21))
        #expect(try runner.store.list().map(\.position.index) == [LogIndex(30), LogIndex(20)])
    }

    /// Changes a byte in the middle of a checkpoint's file.
    private func corrupt(_ index: UInt64, of runner: CheckpointRunner) throws {
        let name = try Files.list(runner.directory.path).sorted().first { name in
            UInt64(name.prefix(16), radix: 16) == index
        }
        let disk = PosixDisk()
        let file = try disk.open(runner.directory.path + "/" + #require(name))
        defer { disk.close(file) }
        var byte: [UInt8] = [0]
        let middle = try disk.size(of: file) / 2
        #expect(try disk.read(file, at: middle, into: &byte) == 1)
        try disk.write([~byte[0]], to: file, at: middle)
    }

    /// Requests a damaged checkpoint, and returns the position that is reported as damaged.
    private func damage(_ index: UInt64, of runner: CheckpointRunner) throws -> LogPosition {
        #expect(try part(index, 0, 1 << 20, of: runner) == nil)
        return try runner.reports.next {
            if case .checkpoint(.damaged(let position, _)) = $0 { position } else { nil }
        }
    }

    @Test func `a checkpoint corrupted on disk is not served until it is rewritten`() throws {
        let runner = try CheckpointRunner()
        _ = try write(keyspace(10), with: runner)
        _ = try write(keyspace(20), with: runner)
        let sound = try fetch(20, from: runner, step: 1 << 20)
        try corrupt(20, of: runner)
        #expect(try damage(20, of: runner).index == LogIndex(20))
        #expect(try part(20, 0, 10, of: runner) == nil)
        #expect(try fetch(10, from: runner, step: 100).count > 0, "the other one is sound")
        #expect(try write(keyspace(20), with: runner).cutBelow == LogIndex(11))
        #expect(try fetch(20, from: runner, step: 100) == sound)
    }

    @Test func `a new checkpoint replaces the corrupt one and keeps the older valid one`() throws {
        let runner = try CheckpointRunner()
        _ = try write(keyspace(10), with: runner)
        _ = try write(keyspace(20), with: runner)
        try corrupt(20, of: runner)
        #expect(try damage(20, of: runner).index == LogIndex(20))
        #expect(try write(keyspace(30), with: runner).cutBelow == LogIndex(11))
        #expect(try runner.store.list().map(\.position.index) == [LogIndex(30), LogIndex(10)])
        #expect(try part(20, 0, 10, of: runner) == nil)
    }

    @Test func `a corrupt snapshot is rejected wherever the corruption is`() throws {
        let leader = try CheckpointRunner()
        let written = try write(keyspace(300), with: leader)
        let bytes = try fetch(300, from: leader, step: 1 << 20)
        let follower = try CheckpointRunner()
        for index in stride(from: 0, to: bytes.count, by: max(1, bytes.count / 40)) + [bytes.count - 1] {
            var damaged = bytes
            damaged[index] ^= 0x10
            let result = try receive(split(damaged, every: 5_000), as: written.reference, by: follower)
            #expect(reason(result) != "it was installed", "byte \(index)")
        }
        for count in [0, 1, bytes.count / 2, bytes.count - 1] {
            let result = try receive([Array(bytes[..<count])], as: written.reference, by: follower)
            #expect(reason(result) != "it was installed", "cut to \(count) bytes")
        }
        let longer = try receive([bytes + [0]], as: written.reference, by: follower)
        #expect(reason(longer) != "it was installed")
        #expect(try follower.store.list().isEmpty)
        #expect(try Files.list(follower.directory.path).isEmpty)
        // The failures do not prevent a valid snapshot from being installed.
        #expect(
            try receive([bytes], as: written.reference, by: follower).get().digest == keyspace(300).digest)
    }

    @Test func `a snapshot that differs from the announced one is rejected`() throws {
        let leader = try CheckpointRunner()
        _ = try write(keyspace(50), with: leader)
        let bytes = try fetch(50, from: leader, step: 1 << 20)
        let follower = try CheckpointRunner()
        for promised in [reference(49), reference(51), reference(50, term: 2)] {
            #expect(
                try reason(receive([bytes], as: promised, by: follower))
                    == "it is not the snapshot that the leader announced")
        }
        let stranger = try CheckpointRunner(cluster: 8)
        #expect(
            try reason(receive([bytes], as: reference(50), by: stranger))
                == "it is not the snapshot that the leader announced")
        #expect(try follower.store.list().isEmpty && stranger.store.list().isEmpty)
    }

    @Test(arguments: [(32, true), (31, false)])
    func `a full node still loads a small snapshot beside its state`(factor: Int, isLoaded: Bool) throws {
        let leader = try CheckpointRunner()
        _ = try write(keyspace(50), with: leader)
        let bytes = try fetch(50, from: leader, step: 1 << 20)
        let follower = try CheckpointRunner(memoryLimit: factor * bytes.count)
        follower.post(.beginReceiving(reference(50)))
        follower.post(.receive(reference(50), offset: 0, bytes: bytes, isLast: true))
        let wasLoaded = try follower.reports.next { input -> Bool? in
            switch input {
            case .checkpoint(.snapshotLoaded): true
            case .checkpoint(.snapshotStored): false
            default: nil
            }
        }
        #expect(wasLoaded == isLoaded)
    }

    @Test func `a gap aborts a snapshot transfer, and later parts are ignored`() throws {
        let leader = try CheckpointRunner()
        _ = try write(keyspace(50), with: leader)
        let bytes = try fetch(50, from: leader, step: 1 << 20)
        let follower = try CheckpointRunner()
        follower.post(.beginReceiving(reference(50)))
        follower.post(.receive(reference(50), offset: 0, bytes: Array(bytes[..<100]), isLast: false))
        follower.post(.receive(reference(50), offset: 101, bytes: Array(bytes[101...]), isLast: true))
        #expect(try reason(outcome(of: reference(50), by: follower)) == "a part of it is missing")
        follower.post(.receive(reference(50), offset: 100, bytes: Array(bytes[100...]), isLast: true))
        #expect(try part(50, 0, 10, of: follower) == nil)
    }

    @Test func `the pacer delays the reports of chunks until the first snapshot is complete`() throws {
        let directory = try TemporaryDirectory()
        let inbox = WorkQueue<CheckpointCommand>(capacity: 8)
        let reports = try Reports()
        let pacer = BulkPacer()
        let busyUntil = pacer.reserve(1 << 40, at: Clock.now())
        var worker = CheckpointWorker(
            store: CheckpointStore(disk: PosixDisk(), directory: directory.path), cluster: ClusterID(7),
            inbox: inbox, reports: reports.mailbox, pacer: pacer)
        func reportedChunks(afterOneThatIsLast isLast: Bool) -> Int? {
            inbox.deliver(.receive(reference(50), offset: 0, bytes: [], isLast: isLast))
            let deadline = worker.step()
            let count = try? reports.next(within: .zero) {
                if case .chunksProcessed(let count) = $0 { count } else { nil }
            }
            #expect(deadline == (count == nil ? busyUntil : .never))
            return count
        }
        #expect([false, true, false].map(reportedChunks) == [nil, 2, 1])
    }

    @Test func `a new snapshot transfer replaces the one in progress`() throws {
        let leader = try CheckpointRunner()
        _ = try write(keyspace(50), with: leader)
        let old = try fetch(50, from: leader, step: 1 << 20)
        _ = try write(keyspace(60), with: leader)
        let new = try fetch(60, from: leader, step: 1 << 20)
        let follower = try CheckpointRunner()
        follower.post(.beginReceiving(reference(50)))
        follower.post(.receive(reference(50), offset: 0, bytes: Array(old[..<100]), isLast: false))
        follower.post(.beginReceiving(reference(60)))
        follower.post(.receive(reference(60), offset: 0, bytes: Array(new[..<100]), isLast: false))
        follower.post(.receive(reference(50), offset: 100, bytes: Array(old[100...]), isLast: true))
        follower.post(.receive(reference(60), offset: 100, bytes: Array(new[100...]), isLast: true))
        #expect(try outcome(of: reference(60), by: follower).get().digest == keyspace(60).digest)
        #expect(try follower.store.list().map(\.position.index) == [LogIndex(60)])
    }

    @Test func `a failed checkpoint write is reported, and a later write succeeds`() throws {
        let runner = try CheckpointRunner()
        let blocked = "\(runner.directory.path)/own.tmp"
        try Files.createDirectory(blocked)
        runner.post(.write(keyspace(10), reference(10)))
        let why = try runner.reports.next {
            if case .checkpoint(.failed(let reason)) = $0 { reason } else { nil }
        }
        #expect(why.contains("own.tmp"))
        // `unlink` cannot remove the directory that blocks the file.
        try PosixDisk().rename(blocked, to: "\(runner.directory.path)/away")
        #expect(try write(keyspace(10), with: runner).bytes > 0)
    }

    @Test func `a full disk drops the older checkpoint and its log, but only once`() throws {
        let runner: CheckpointRunner = try CheckpointRunner()
        _ = try write(keyspace(5), with: runner)
        runner.post(.dropFallback(newest: reference(5).position))
        #expect(try write(keyspace(8), with: runner).cutBelow == LogIndex(9))
        #expect(try runner.store.list().count == 1)
        #expect(try write(keyspace(12), with: runner).cutBelow == LogIndex(9))
        #expect(try runner.store.list().count == 2)
    }
}

// Writes that are applied only while a fencing token is current.

import Primitives
import Testing

@testable import Store

@Suite struct `Fences` {
    private static let lock = LockID(.lock, "x")

    private static func put(_ key: String, _ value: String, behind fences: Fence...) -> Store.Operation {
        .fenced(
            fences,
            .put(key: Array(key.utf8), value: Array(value.utf8), guard: nil, returnPrevious: false))
    }

    private static func stale(_ token: UInt64, _ current: UInt64?) -> Outcome {
        .rejected(.fenceStale(Fence(lock, token: token), current: current))
    }

    @Test func `a fence passes while its lock is held, and a stale one reports the current token`() {
        var scene = LockFixture()
        #expect(scene.lock("a") == "has it")
        #expect(scene.lock("b", wait: 9) == "waits at 1")
        let first = scene.token()
        let at = scene.keyspace.revision
        #expect(scene.apply(Self.put("k", "0", behind: Fence(Self.lock, token: first + 99))).isRefused)
        #expect(scene.keyspace.revision == at && scene.keyspace.text() == "")
        #expect(!scene.apply(Self.put("k", "1", behind: Fence(Self.lock, token: first))).isRefused)
        _ = scene.release("a")
        let second = scene.token()
        #expect(second > first)
        #expect(
            scene.apply(Self.put("k", "2", behind: Fence(Self.lock, token: first)))
                == Self.stale(first, second))
        #expect(!scene.apply(Self.put("k", "3", behind: Fence(Self.lock, token: second))).isRefused)
        _ = scene.release("b")
        #expect(
            scene.apply(Self.put("k", "4", behind: Fence(Self.lock, token: second)))
                == Self.stale(second, nil))
        #expect(scene.keyspace.text() == "k=3")
    }

    @Test func `a fence becomes stale when the lock's lease expires`() {
        var scene = LockFixture()
        scene.grantLease("l", delay: 1000)
        #expect(scene.lock("a", lease: "l") == "has it")
        let token = scene.token()
        scene.expire("l")
        #expect(
            scene.apply(Self.put("k", "1", behind: Fence(Self.lock, token: token))) == Self.stale(token, nil))
    }

    @Test func `every fence is checked, including those of read locks, elections and semaphores`() {
        var scene = LockFixture()
        #expect(scene.lock("r", .read) == "has it" && scene.lock("s", .read) == "has it")
        let readers = ["r", "s"].map { Fence(Self.lock, token: scene.token(of: $0)) }
        #expect(scene.campaign("c") == "has it")
        let leader = Fence(LockID(.election, "e"), token: scene.token(LockID(.election, "e")))
        scene.lock(PutSemaphore("s", permits: 2))
        #expect(scene.take("p") == "has it")
        let permit = Fence(LockID(.semaphore, "s"), token: scene.token(LockID(.semaphore, "s")))
        #expect(!scene.apply(Self.put("k", "1", behind: readers[0], readers[1], leader, permit)).isRefused)
        // The same token is not valid for another lock.
        let wrong = Fence(LockID(.semaphore, "x"), token: readers[0].token)
        #expect(
            scene.apply(Self.put("k", "2", behind: leader, wrong))
                == .rejected(.fenceStale(wrong, current: nil)))
        _ = scene.release("r")
        #expect(
            scene.apply(Self.put("k", "2", behind: permit, readers[0]))
                == Self.stale(readers[0].token, readers[1].token))
        #expect(scene.keyspace.text() == "k=1")
    }

    @Test func `a stale fence rejects any kind of operation without side effects`() {
        var scene = LockFixture()
        #expect(scene.lock("a") == "has it")
        let fence = Fence(Self.lock, token: scene.token())
        _ = scene.release("a")
        scene.keyspace.put("a", "1")
        let key = Array("a".utf8)
        let operations: [Store.Operation] = [
            .delete(key: key, guard: nil, returnPrevious: true, mustExist: true), .deleteRange(.all),
            .increment(key: key, by: 1), .batch([BatchPut(key: key, value: [])], createOnly: false),
            .transaction(Transaction(then: [.delete(key: key, returnPrevious: false)])),
            .leasedPut(
                key: key, value: [], guard: nil, returnPrevious: false, lease: .dedicated(milliseconds: 5000)),
            .coordinate(.queue(.enqueue("q", NewMessage(body: [1])))),
        ]
        let rows = scene.keyspace.coordination.count
        for operation in operations {
            #expect(scene.apply(.fenced([fence], operation)) == Self.stale(fence.token, nil), "\(operation)")
        }
        #expect(scene.keyspace.text() == "a=1" && scene.keyspace.coordination.count == rows)
    }

    @Test func `a fenced write's outcome is replayed by idempotency key even after the lock changes`() throws
    {
        var keyspace = Keyspace()
        func apply(_ operation: Store.Operation, _ request: UInt64, key: String? = nil) -> Outcome {
            let command = Command(
                requestID: RequestID(high: 1, low: request), time: WallTime(milliseconds: 5),
                operation: operation, idempotencyKey: key.map { IdempotencyKey(key: $0, fingerprint: 7) })
            return keyspace.apply(
                encoded: command.encode(), index: keyspace.appliedIndex.next, term: Term(1))
        }
        func acquire(_ request: UInt64) throws -> UInt64 {
            let outcome = apply(.act(AcquireLock(LockRequest(Self.lock))), request)
            guard case .coordinated(.lock(.granted(let grant))) = outcome else {
                throw ByteReaderError.malformed
            }
            return grant.token
        }
        let first = try acquire(1)
        let write = Self.put("k", "1", behind: Fence(Self.lock, token: first))
        guard case .put = apply(write, 2, key: "once") else {
            Issue.record("the write was refused")
            return
        }
        _ = apply(.act(ReleaseLock(Self.lock, token: first)), 3)
        // The write was applied while the token was current, so its outcome is replayed although the token is
        // now stale.
        guard case .replayed(.put, RequestID(high: 1, low: 2)) = apply(write, 4, key: "once") else {
            Issue.record("the outcome was forgotten")
            return
        }
        let late = apply(write, 5, key: "late")
        #expect(late == Self.stale(first, nil))
        #expect(keyspace.requests.find(RequestID(high: 1, low: 5))?.status == .conditionFailed)
        _ = try acquire(6)
        let original = RequestID(high: 1, low: 5)
        #expect(apply(write, 7, key: "late") == .replayed(late, original: original))
        let restored = try keyspace.restored()
        #expect(restored.digest == keyspace.digest)
        keyspace = restored
        #expect(apply(write, 8, key: "late") == .replayed(late, original: original))
    }

    // MARK: Binary encoding

    private static func encoded(_ operation: Store.Operation, once: IdempotencyKey? = nil) -> [UInt8] {
        Command(
            requestID: RequestID(high: 1, low: 2), time: WallTime(milliseconds: 3), operation: operation,
            idempotencyKey: once
        ).encode()
    }

    @Test func `fenced commands round-trip, with and without an idempotency key`() throws {
        let many = (1...16).map { Fence(LockID(.election, "ü/\($0)"), token: .max - $0) }
        for fences in [[Fence(Self.lock, token: 1)], many] {
            for inner in CommandTests.operations {
                let operation = Store.Operation.fenced(fences, inner)
                #expect(try Command(decoding: Self.encoded(operation)).operation == operation)
            }
        }
        let once = IdempotencyKey(key: "k", fingerprint: 5)
        let operation = Store.Operation.fenced(many, .compact(Revision(3)))
        let bytes = Self.encoded(operation, once: once)
        let command = try Command(decoding: bytes)
        #expect(command.operation == operation && command.idempotencyKey == once)
        for count in 0..<bytes.count {
            #expect(throws: CommandError.self) { try Command(decoding: Array(bytes[..<count])) }
        }
    }

    @Test func `empty, oversized or nested fence lists and invalid lock names are malformed`() {
        let compact = Store.Operation.compact(Revision(3))
        let fence = Fence(Self.lock, token: 1)
        let bad: [Store.Operation] = [
            .fenced([], compact), .fenced(Array(repeating: fence, count: 17), compact),
            .fenced([Fence(LockID(.lock, ""), token: 1)], compact),
            .fenced([Fence(LockID(.lock, "a\u{0}b"), token: 1)], compact),
            .fenced([Fence(LockID(.lock, String(repeating: "x", count: 256)), token: 1)], compact),
            .fenced([fence], .fenced([fence], compact)),
        ]
        for operation in bad {
            let bytes = Self.encoded(operation)
            #expect(throws: CommandError.malformed) { try Command(decoding: bytes) }
            var keyspace = Keyspace()
            #expect(
                keyspace.apply(encoded: bytes, index: LogIndex(1), term: Term(1))
                    == .rejected(.malformedCommand))
        }
        // An idempotency key must precede the fences.
        var writer = ByteWriter()
        writer.byte(11)
        writer.fences([fence])
        writer.byte(10)
        let header = Array(Self.encoded(compact).prefix(26))
        #expect(throws: CommandError.malformed) { try Command(decoding: header + writer.bytes) }
    }
}

extension Outcome {
    fileprivate var isRefused: Bool { if case .rejected = self { true } else { false } }
}

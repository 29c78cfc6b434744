import Primitives
import Testing

@testable import Store

@Suite struct DuplicateFilterTests {
    private func id(_ number: UInt64) -> RequestID { RequestID(high: number << 16, low: number) }

    private func increment(_ sequence: UInt64, in keyspace: inout Keyspace, key: String? = nil) -> Outcome {
        var command = Command(
            requestID: id(sequence + 1), time: WallTime(milliseconds: 1000),
            operation: .increment(key: Array("n".utf8), by: 1),
            idempotencyKey: key.map { IdempotencyKey(key: $0, fingerprint: 1) })
        command.stamp = WriteStamp(session: 7, sequence: sequence, copy: 3)
        #expect((try? Command(decoding: command.encode())) == command)
        return keyspace.apply(command, index: keyspace.appliedIndex.next, term: Term(1))
    }

    private func admit(
        _ sequence: UInt64, of session: UInt64, at time: UInt64, _ filter: inout DuplicateFilter
    )
        -> Bool
    {
        filter.admit(WriteStamp(session: session, sequence: sequence), of: id(time))
    }

    @Test func `a relayed write is applied once, also after a checkpoint`() throws {
        var keyspace = Keyspace()
        for sequence: UInt64 in [2, 0] { #expect(!increment(sequence, in: &keyspace).isDuplicate) }
        let record = keyspace.state(of: .id(id(3)))
        #expect(increment(2, in: &keyspace).isDuplicate)
        var restored = try keyspace.restored()
        #expect(restored.digest == keyspace.digest && restored.relayedWrites == keyspace.relayedWrites)
        let duplicates: [Bool] = [0, 1, 2, 1].map { increment($0, in: &restored).isDuplicate }
        #expect(duplicates == [true, false, true, true])
        #expect(restored.text() == "n=3" && restored.state(of: .id(id(3))) == record)
    }

    @Test func `a copy with an idempotency key gets the first outcome`() {
        var keyspace = Keyspace()
        let first = increment(0, in: &keyspace, key: "k")
        #expect(increment(0, in: &keyspace, key: "k") == .replayed(first, original: id(1)))
    }

    @Test func `a copy whose idempotency key has no record is not applied`() {
        var keyspace = Keyspace()
        _ = increment(0, in: &keyspace)
        #expect(increment(0, in: &keyspace, key: "k") == .replayed(.duplicate, original: id(1)))
        #expect(keyspace.text() == "n=1")
    }

    @Test func `a write that has left its window is rejected`() {
        var filter = DuplicateFilter()
        let window = UInt64(DuplicateFilter.maxSessionWords * 64)
        let admitted = [window - 1, 0, window, 0, 1, 64].map { admit($0, of: 1, at: 5, &filter) }
        #expect(admitted == [true, true, true, false, false, true])
    }

    @Test func `a session without gaps needs no window`() {
        var filter = DuplicateFilter()
        let admitted = (0..<6_400).filter { admit($0, of: 1, at: 5, &filter) }
        #expect(admitted.count == 6_400 && filter.byteCount == 128)
    }

    @Test func `the writes of a forgotten session are rejected`() {
        var filter = DuplicateFilter()
        let count = UInt64(DuplicateFilter.maxSessions)
        for session in 0...count { _ = admit(0, of: session, at: 10 + session, &filter) }
        let admitted = [(0, 10), (1, 5_000), (0, 10)].map { admit($0, of: 0, at: $1, &filter) }
        #expect(admitted == [false, true, false])
    }

    @Test(arguments: [1, 2, 3] as [UInt64])
    func `no write is admitted twice, and the state stays bounded`(seed: UInt64) {
        var (filter, random) = (DuplicateFilter(), SeededRandom(seed: seed))
        var writes: [(session: UInt64, sequence: UInt64, time: UInt64)] = []
        var admitted: Set<[UInt64]> = []
        for step: UInt64 in 1...1_500 {
            let session = random.next() % 8 == 0 ? random.next() % 20 : step + 20
            writes.append((session, session < 20 ? step * 100 : 0, step + random.next() % 50))
            for write in [writes[writes.count - 1], writes[Int(random.next() % step)]]
            where admit(write.sequence, of: write.session, at: write.time, &filter) {
                let isNew = admitted.insert([write.session, write.sequence]).inserted
                #expect(isNew)
            }
        }
        #expect(admitted.count == writes.count)
        #expect(filter.byteCount <= DuplicateFilter.maxSessions * 128 + DuplicateFilter.maxWords * 8)
    }
}

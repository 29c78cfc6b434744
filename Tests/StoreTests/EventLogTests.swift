import Primitives
import Testing

@testable import Store

/// An event log with a reference list of the same changes. Like a keyspace, it keeps the records alive.
struct LoggedChanges {
    struct Change {
        let key: [UInt8]
        let revision: UInt64
        let record: Record
    }

    var log = EventLog()
    var all: [Change] = []
    /// The number of oldest changes that were removed.
    var removedCount = 0
    var retained: ArraySlice<Change> { all[removedCount...] }

    mutating func add(_ key: String, at revision: UInt64, time: Int64? = nil) {
        let bytes = Array(key.utf8)
        let record = bytes.withUnsafeBytes { key in
            Record.make(
                key: key, value: key, createRevision: Revision(1), modRevision: Revision(revision), version: 1
            ).takeRetainedValue()
        }
        let old = all.last { $0.key == bytes }?.record
        log.append(
            revision: Revision(revision), time: WallTime(milliseconds: time ?? Int64(revision)),
            record: .passUnretained(record), superseded: old.map { .passRetained($0) }, isDelete: false)
        all.append(Change(key: bytes, revision: revision, record: record))
    }

    mutating func forget(_ count: Int) {
        for _ in 0..<count { log.removeFirst() }
        removedCount += count
    }

    /// Returns the indices of a key's retained changes, oldest first.
    func indices(of key: String) -> [Int] {
        retained.indices.filter { all[$0].key == Array(key.utf8) }.map { $0 - removedCount }
    }

    /// Describes how the log differs from the reference list, or returns nil if they match.
    func check() -> String? {
        if log.count != retained.count { return "\(log.count) changes instead of \(retained.count)" }
        for (index, change) in retained.enumerated() {
            let event = log[index]
            if event.revision.rawValue != change.revision { return "revision at \(index)" }
            if event.record.takeUnretainedValue() !== change.record { return "record at \(index)" }
            let old = all[..<(removedCount + index)].last { $0.key == change.key }?.record
            if event.superseded?.takeUnretainedValue() !== old { return "superseded at \(index)" }
        }
        return nil
    }
}

@Suite struct EventLogTests {
    @Test func `the first change after a revision is found despite gaps in the revisions`() {
        var changes = LoggedChanges()
        var random = TestRandom(seed: 3)
        var revision: UInt64 = 1
        while changes.all.count < 600 {
            revision += 1 + UInt64(random.below(6) == 0 ? random.below(20) : 0)
            // Some revisions have several changes, in ascending key order.
            let count = random.below(5) == 0 ? 1 + random.below(7) : 1
            for key in 0..<count { changes.add("k\(key)", at: revision) }
        }
        for removedCount in [0, 1, 100, 155, 1, 200] {
            changes.forget(removedCount)
            let retained = changes.retained.map(\.revision)
            for wanted in 0...(revision + 2) {
                let expected = retained.firstIndex { $0 > wanted } ?? retained.count
                let found = changes.log.firstIndex(after: Revision(wanted))
                if found != expected { Issue.record("after \(wanted): \(found) instead of \(expected)") }
            }
        }
        changes.forget(changes.retained.count)
        #expect(changes.log.firstIndex(after: .zero) == 0)
        #expect(changes.log.first?.revision == nil)
    }

    @Test func `the change that created a record is found among others of the same revision`() {
        var changes = LoggedChanges()
        for revision in 2...40 {
            for key in ["a", "b", "c", "d", "e"] { changes.add(key, at: UInt64(revision)) }
        }
        changes.forget(7)
        for (index, change) in changes.all.enumerated() {
            let expected = index < 7 ? nil : index - 7
            #expect(changes.log.index(of: change.record) == expected)
        }
        let stranger = LoggedChanges.recordOf(key: "bb", revision: 20)
        #expect(changes.log.index(of: stranger) == nil)
        let later = LoggedChanges.recordOf(key: "a", revision: 41)
        #expect(changes.log.index(of: later) == nil)
    }

    // MARK: Links

    /// Returns a log in which one key among others has many versions.
    static func hot(_ count: Int) -> LoggedChanges {
        var changes = LoggedChanges()
        for number in 0..<count {
            changes.add("hot", at: UInt64(number + 2))
            if number % 3 == 0 { changes.add("cold\(number % 7)", at: UInt64(number + 2)) }
        }
        return changes
    }

    @Test(arguments: [0, 1, 130, 700])
    func `each change links to its predecessor, and jump links skip the stated distance`(
        forgotten removedCount: Int
    ) {
        var changes = Self.hot(900)
        changes.forget(removedCount)
        let indices = changes.indices(of: "hot")
        for (number, index) in indices.enumerated() {
            #expect(changes.log.previous(of: index) == (number > 0 ? indices[number - 1] : nil))
            guard let jump = changes.log.jump(from: index) else { continue }
            guard jump.steps <= number, indices[number - jump.steps] == jump.place else {
                Issue.record("\(index) jumps to \(jump)")
                continue
            }
        }
        #expect(changes.log.jump(from: indices[0]) == nil)
    }

    @Test func `jump links reach any of thousands of versions in at most 30 steps`() {
        let changes = Self.hot(4000)
        let indices = changes.indices(of: "hot")
        for target in indices {
            var (index, steps) = (indices.last!, 0)
            while index > target {
                if let jump = changes.log.jump(from: index), jump.place >= target {
                    index = jump.place
                } else {
                    index = changes.log.previous(of: index)!
                }
                steps += 1
            }
            if steps > 30 { Issue.record("\(steps) steps to \(target)") }
        }
    }

    @Test(arguments: [0, 5, 300])
    func `the version of a key that was current at any revision is found`(forgotten removedCount: Int) {
        var changes = Self.hot(500)
        changes.forget(removedCount)
        for key in ["hot", "cold0", "cold6"] {
            let versions = changes.all.filter { $0.key == Array(key.utf8) }
            // The version that the oldest retained change superseded is still readable.
            let gone = changes.all[..<removedCount].count { $0.key == Array(key.utf8) }
            for revision in versions[max(0, gone - 1)].revision...510 {
                let expected = versions.last { $0.revision <= revision }?.record
                let found = changes.log.version(of: versions.last!.record, notAfter: Revision(revision))
                if found !== expected { Issue.record("\(key) at \(revision)") }
            }
        }
    }

    // MARK: Copies

    /// The counts are around the chunk size.
    @Test(arguments: [0, 1, 100, 255, 256, 257, 600])
    func `a copy of an event log and its original can be appended to independently`(count: Int) {
        var original = LoggedChanges()
        for number in 0..<count { original.add("k\(number % 5)", at: UInt64(number + 2)) }
        var fork = original
        let frozen = original
        for number in 0..<300 {
            original.add("k\(number % 3)", at: UInt64(count + number + 2))
            fork.add("fork\(number % 4)", at: UInt64(count + 2 * number + 3))
        }
        #expect(original.check() == nil)
        #expect(fork.check() == nil)
        #expect(frozen.check() == nil)
    }

    @Test(arguments: [1, 200, 256, 300])
    func `dropping old changes from an event log does not affect its copies`(forgotten removedCount: Int) {
        var original = LoggedChanges()
        for number in 0..<600 { original.add("k\(number % 5)", at: UInt64(number + 2)) }
        let frozen = original
        var fork = original
        original.forget(removedCount)
        fork.forget(removedCount / 2)
        original.add("k1", at: 700)
        fork.add("k2", at: 700)
        #expect(original.check() == nil)
        #expect(fork.check() == nil)
        #expect(frozen.check() == nil)
        original.forget(300)
        fork.forget(450)
        #expect(original.check() == nil)
        #expect(fork.check() == nil)
        #expect(frozen.check() == nil)
    }

    /// A copied log copies a chunk only on its next change.
    @Test(arguments: [false, true], [false, true])
    func `a superseded version is freed with the last log that references it`(isCopied: Bool, isChanged: Bool)
    {
        var log = EventLog()
        let newest = LoggedChanges.recordOf(key: "a", revision: 9)
        weak var probe: Record?
        do {
            let old = LoggedChanges.recordOf(key: "a", revision: 2)
            probe = old
            log.append(
                revision: Revision(9), time: WallTime(milliseconds: 1), record: .passUnretained(newest),
                superseded: .passRetained(old), isDelete: false)
            for revision in 10..<20 {
                log.append(
                    revision: Revision(UInt64(revision)), time: WallTime(milliseconds: 1),
                    record: .passUnretained(newest), superseded: nil, isDelete: false)
            }
        }
        #expect(probe != nil)
        var copy: EventLog? = isCopied ? log : nil
        if isChanged {
            log.append(
                revision: Revision(30), time: WallTime(milliseconds: 1), record: .passUnretained(newest),
                superseded: nil, isDelete: false)
        }
        log.removeFirst()
        #expect((probe != nil) == isCopied)
        #expect(copy?.first?.superseded?.takeUnretainedValue() === probe)
        copy = nil
        log.removeFirst()
        #expect(probe == nil)
    }
}

extension LoggedChanges {
    static func recordOf(key: String, revision: UInt64) -> Record {
        Array(key.utf8).withUnsafeBytes { key in
            Record.make(
                key: key, value: key, createRevision: Revision(1), modRevision: Revision(revision), version: 1
            ).takeRetainedValue()
        }
    }
}

import Primitives

/// A non-cryptographic 64-bit checksum of a sequence of words.
struct WordHash: Sendable, Equatable {
    private(set) var value: UInt64 = 0x243f_6a88_85a3_08d3

    init() {}

    /// Resumes from a saved value.
    init(restoring value: UInt64) { self.value = value }

    mutating func add(_ word: UInt64) {
        value = (value ^ word) &* 0x9e37_79b9_7f4a_7c15
        value ^= value >> 29
    }

    mutating func add(_ bytes: UnsafeRawBufferPointer) {
        add(UInt64(bytes.count))
        var index = 0
        while index < bytes.count {
            unsafe add(SearchKey.prefix(of: bytes, skipping: index))
            index += 8
        }
    }

    mutating func add(_ record: Record) {
        add(record.createRevision.rawValue)
        add(record.modRevision.rawValue)
        add(record.version)
        unsafe add(record.key)
        unsafe add(record.value)
        if record.leaseCount > 0 { unsafe add(record.lease) }
        if record.typeCount > 0 { unsafe add(record.type) }
    }
}

extension Keyspace {
    /// A checksum of the whole replicated state. It is equal on all replicas at the same ``appliedIndex``,
    /// even after restoring a checkpoint. Computing it reads every record.
    public var digest: UInt64 {
        if let withCompleteHistory { return withCompleteHistory.digest }
        var hash = WordHash()
        let numbers = [
            appliedIndex.rawValue, appliedTerm.rawValue, revision.rawValue, compactRevision.rawValue,
            UInt64(bitPattern: lastTime.milliseconds), UInt64(current.count), UInt64(historyCount),
            UInt64(events.count), UInt64(logicalBytes), UInt64(historyBytes),
        ]
        for number in numbers { hash.add(number) }
        let start = unsafe SearchKey(UnsafeRawBufferPointer(start: nil, count: 0))
        let firstWithHistory = firstRevisionWithHistory
        var changed: [Record] = []
        unsafe current.scan(from: start, to: nil, lines: averageCacheLines) { record in
            hash.add(record)
            if record.modRevision >= firstWithHistory { changed.append(record) }
            return true
        }
        var walk = HistoryIterator(changed)
        walk.next(self) { record in
            hash.add(record)
            return true
        }
        for index in 0..<events.count {
            let event = events[index]
            hash.add(event.revision.rawValue)
            hash.add(UInt64(bitPattern: event.time.milliseconds))
            unsafe event.record._withUnsafeGuaranteedRef { unsafe hash.add($0.key) }
        }
        hash.add(requests.checksum.value)
        hash.add(UInt64(requests.count))
        hash.add(UInt64(bitPattern: requests.evictedUpTo.milliseconds))
        relayedWrites.add(to: &hash)
        hash.add(coordination.lastNumber)
        unsafe coordination.rows.scan(from: start, to: nil) { record in
            hash.add(record)
            return true
        }
        for record in shards.all.map(\.record) + [shards.own].compactMap(\.self) {
            unsafe record.encoded.withUnsafeBytes { unsafe hash.add($0) }
        }
        for shard in shards.all { hash.add(shard.keyspace.digest &+ UInt64(shard.receivedBytes)) }
        return hash.value
    }
}

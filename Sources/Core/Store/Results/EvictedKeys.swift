import Primitives

/// The key hashes of idempotency records and cancellations that were evicted before their one-day retention
/// ended. They let the store reject a retry that would otherwise be applied twice.
///
/// The hashes are spread over a fixed number of rows (buckets), oldest first. Each entry is the hash and the
/// record's sequence number, which shows its age. Both are big-endian.
enum EvictedKeys {
    static let entryBytes = 16
    static let bucketCount = 4_096
    /// The maximum total size of the hashes in bytes, which is enough for a million keys.
    static let maxBytes = 16 << 20
    /// The smallest share of a group: two hashes per bucket.
    static let minBytes: Int = 2 * bucketCount * entryBytes

    /// The row prefix of the hash buckets for evicted cancellations. They are kept apart from those of
    /// idempotency keys, so that a write without such a key can skip the lookup unless some cancellation was
    /// evicted.
    static let cancellations = RowKey(.evictedKeys, UInt64(RowKind.cancelled.rawValue))

    fileprivate static func locate(_ row: RowKey) -> (bucket: RowKey, hash: UInt64) {
        var hash = WordHash()
        unsafe row.withUnsafeBytes { unsafe hash.add($0) }
        // Run one more hash round, so that the last input bytes affect all bits of the hash.
        hash.add(0)
        let count = UInt64(row.kind == .cancelled ? bucketCount / 16 : bucketCount)
        let buckets = RowKey(.evictedKeys, UInt64(row.kind.rawValue))
        return (buckets.followed(by: (hash.value >> 32) % count), hash.value)
    }

    fileprivate static func word(at offset: Int, in entries: [UInt8]) -> UInt64 {
        unsafe entries.withUnsafeBytes {
            unsafe UInt64(bigEndian: $0.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
        }
    }
}

extension Coordination {
    private var bucketBytes: Int {
        budget.evictedKeys / EvictedKeys.bucketCount / EvictedKeys.entryBytes * EvictedKeys.entryBytes
    }

    /// Returns whether the idempotency or cancellation record with this row key was evicted early, and its
    /// retention period has not ended yet.
    func wasEvicted(_ row: RowKey) -> Bool {
        guard footprint[.evictedKeys] > 0 else { return false }
        let (bucket, hash) = EvictedKeys.locate(row)
        guard let entries = bytes(bucket) else { return false }
        return stride(from: 0, through: entries.count - EvictedKeys.entryBytes, by: EvictedKeys.entryBytes)
            .contains {
                EvictedKeys.word(at: $0, in: entries) == hash
                    && EvictedKeys.word(at: $0 + 8, in: entries) > outcomes.expiredUpTo
            }
    }

    /// Remembers the hash of an evicted row's key, with the row's sequence number. If the hash bucket is
    /// full, its oldest entry is dropped.
    mutating func recordEviction(of row: RowKey, number: UInt64) {
        guard bucketBytes > 0 else { return }
        let (bucket, hash) = EvictedKeys.locate(row)
        var entries = ByteWriter(continuing: bytes(bucket) ?? [])
        // Entries are big-endian.
        for word in [hash, number] { entries.fixed(word.byteSwapped) }
        set(bucket, bytes: Array(entries.bytes.suffix(bucketBytes)))
    }

    /// Truncates the buckets of evicted-key hashes to fit a reduced memory budget.
    mutating func shrinkEvictedKeys() {
        for bucket in keys(RowKey(.evictedKeys)) {
            guard let entries = bytes(bucket), entries.count > bucketBytes else { continue }
            set(bucket, bytes: Array(entries.suffix(bucketBytes)))
        }
    }

    mutating func removeEvictedKeys() {
        for bucket in keys(RowKey(.evictedKeys)) { remove(bucket) }
    }
}

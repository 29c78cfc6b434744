import Primitives

/// The key hashes of idempotency records and cancellations that were evicted before their one-day retention
/// ended. They let the store reject a retry that would otherwise be applied twice.
///
/// The hashes are spread over a fixed number of rows, each a queue of entries with the oldest first. An entry
/// is the hash and the record's number, which gives its age; both are big-endian.
enum EvictedKeys {
    static let entryBytes = 16
    static let bucketCount = 4_096
    /// The maximum total size of the hashes in bytes, which is enough for a million keys.
    static let maxBytes = 16 << 20

    /// The row prefix of the buckets for cancelled request ids. These buckets are separate, so that a write
    /// without an idempotency key needs a lookup only if some cancellation was evicted.
    static let cancellations = RowKey(.evictedKeys, UInt64(RowKind.cancelled.rawValue))

    fileprivate static func locate(_ row: RowKey) -> (bucket: RowKey, hash: UInt64) {
        var hash = WordHash()
        unsafe row.bytes.withUnsafeBytes { unsafe hash.add($0) }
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

    /// Whether the record in this row was evicted, and would not have expired by now.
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

    /// Records that the row with this number was evicted. A full bucket drops its oldest entry.
    mutating func recordEviction(of row: RowKey, number: UInt64) {
        guard bucketBytes > 0 else { return }
        let (bucket, hash) = EvictedKeys.locate(row)
        let entries = RowKey(bytes: bytes(bucket) ?? []).followed(by: hash).followed(by: number).bytes
        set(bucket, bytes: Array(entries.suffix(bucketBytes)))
    }

    /// Truncates the buckets to fit a smaller budget.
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

import Primitives

// Idempotency records either expire after a day or are evicted earlier to stay within the memory budget. The
// store remembers a hash of each evicted key, so that it can reject a late retry (see `EvictedKeys`).

extension Coordination {
    /// The size in bytes above which an idempotency record counts as large. Large records are evicted first
    /// while they use more than half of the budget, so that a few big task payloads do not displace thousands
    /// of small records.
    static let largeOutcomeBytes = 4_096

    /// Whether the idempotency records exceed their memory budget. False if there is only one record, because
    /// the newest is never evicted.
    package var hasExcessOutcomes: Bool {
        outcomes.count > 1 && footprint[.idempotencyRecords] > budget.idempotencyRecords
    }

    /// Removes up to `steps` idempotency records that have expired or exceed a count or size limit.
    mutating func evictOutcomes(steps: Int) {
        for _ in 0..<steps {
            guard outcomes.count > 0 else { return }
            if outcomes.oldest <= outcomes.expiredUpTo {
                removeOutcome(outcomes.oldest)
            } else if hasExcessOutcomes, outcomes.largeCount > 1,
                outcomes.largeBytes > budget.idempotencyRecords / 2,
                let large = first(RowKey(.largeOutcome))?.key
            {
                evictOutcome(large.lastNumber)
            } else if hasExcessOutcomes || outcomes.count > Limits.outcomeCount
                || outcomes.bytes > Limits.outcomeBytes
            {
                if !requeueIfWaiting(outcomes.oldest) { evictOutcome(outcomes.oldest) }
            } else {
                return
            }
        }
    }

    /// Adds the idempotency record with this sequence number to the index of large records, if `size` exceeds
    /// `largeOutcomeBytes`.
    mutating func recordSize(_ size: Int, ofOutcome number: UInt64) {
        guard size > Self.largeOutcomeBytes else { return }
        set(RowKey(.largeOutcome, number), size)
        outcomes.largeCount += 1
        outcomes.largeBytes += size
    }

    private mutating func evictOutcome(_ number: UInt64) {
        if let row = removeOutcome(number) { recordEviction(of: row, number: number) }
    }

    /// Removes the idempotency or cancellation record with this sequence number, and returns its row key.
    @discardableResult private mutating func removeOutcome(_ number: UInt64) -> RowKey? {
        guard let row = dequeueOutcome(number) else { return nil }
        deleteOutcomeRow(row)
        return row
    }

    private mutating func dequeueOutcome(_ number: UInt64) -> RowKey? {
        let age = RowKey(.outcomeAge, number)
        guard let row = bytes(age) else { return nil }
        remove(age)
        if outcomes.largeCount > 0, let size = value(RowKey(.largeOutcome, number), as: Int.self) {
            remove(RowKey(.largeOutcome, number))
            outcomes.largeCount -= 1
            outcomes.largeBytes -= size
        }
        outcomes.count -= 1
        outcomes.oldest = first(RowKey(.outcomeAge))?.key.lastNumber ?? 0
        return RowKey(bytes: row)
    }

    /// If this idempotency record belongs to a waiting request, moves it to the end of the eviction queue and
    /// returns true. The client needs the record to resume its wait. Does nothing if most records are of
    /// waiting requests, so that eviction still makes progress.
    private mutating func requeueIfWaiting(_ number: UInt64) -> Bool {
        guard budget.isSet, outcomes.waiting > 0, outcomes.waiting * 2 <= outcomes.count,
            let row = bytes(RowKey(.outcomeAge, number)).map({ RowKey(bytes: $0) }), row.kind == .outcome,
            value(row, as: IdempotencyRecord.self)?.outcome?.isWaiting == true
        else { return false }
        _ = dequeueOutcome(number)
        trackExpiry(row)
        return true
    }
}

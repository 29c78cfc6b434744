public import Primitives

extension Keyspace {
    /// By how much the revision goes on when a new cluster begins with an old state: more than the old one
    /// can have gone on since the backup.
    public static let revisionsBetweenHistories: UInt64 = 1_000_000_000

    /// Makes all keys what they were at a time, in one more revision. All else has no past and stays as it
    /// is; a key that was to end with a lease which is gone does not come back.
    ///
    /// False if the history does not reach back so far: then nothing has changed.
    public mutating func returnKeys(to time: WallTime) -> Bool {
        guard let past = revision(notAfter: time),
            case .success(let page) = differences(in: .all, from: past, to: revision)
        else { return false }
        guard !page.items.isEmpty else { return true }
        revision = revision.next
        for difference in page.items {
            if let old = difference.old, old.lease.map({ lease($0) != nil }) ?? true {
                write(old)
            } else if difference.new != nil {
                unsafe difference.key.withUnsafeBytes { _ = unsafe erase($0) }
            }
        }
        return true
    }

    private mutating func write(_ old: Row) {
        var (type, lease) = (old.type ?? "", old.lease ?? "")
        type.withUTF8 { type in
            lease.withUTF8 { lease in
                unsafe old.withKey { key in
                    unsafe old.withValue { value in
                        _ = unsafe write(
                            key: key, value: value, type: UnsafeRawBufferPointer(type),
                            lease: UnsafeRawBufferPointer(lease))
                    }
                }
            }
        }
    }

    /// Begins a history of its own, as the state of a new cluster. Nothing of the old one can be read any
    /// more, so whoever goes on from a revision that it knows is told at once that this was compacted,
    /// instead of taking changes of another history for what comes next.
    public mutating func beginNewHistory() {
        completeHistory()
        while let oldest = events.first {
            free(oldest)
            events.removeFirst()
        }
        revision = Revision(revision.rawValue + Self.revisionsBetweenHistories)
        compactRevision = revision
        if !isPlanted(.newClusterKeepsMembers) { forgetMembers() }
    }
}

import Primitives

/// Consecutive revisions for one group's synced streams, each of which gets them in a single write.
struct RevisionBatch {
    let first: Revision
    private(set) var bytes: [UInt8]
    private(set) var count: Int = 1

    init(_ chunk: [UInt8], of revision: Revision) {
        first = revision
        bytes = chunk
    }

    /// Returns false if the batch would exceed `maxBytes`.
    mutating func append(_ chunk: [UInt8], maxBytes: Int) -> Bool {
        guard bytes.count + chunk.count <= maxBytes else { return false }
        bytes += chunk
        count += 1
        return true
    }
}

/// The state of the shared reader during one step.
struct SharedPass {
    /// By group. A batch must be delivered before the group's synced streams change.
    var batches: [UInt32: RevisionBatch] = [:]
    /// One for each stream of each batch so far.
    var writes: Int = 0
}

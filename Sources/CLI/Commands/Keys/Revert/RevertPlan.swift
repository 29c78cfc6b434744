import CLISupport
import JSON
import ParleyClient

/// The contents of a key at one time.
package struct KeyVersion: Sendable {
    let value: [UInt8]
    let contentType: String?
    let hasLease: Bool
    /// Consul's flags.
    let flags: UInt64

    package init(value: [UInt8], contentType: String?, hasLease: Bool, flags: UInt64) {
        self.value = value
        self.contentType = contentType
        self.hasLease = hasLease
        self.flags = flags
    }

    /// Reads an item of a listing or a diff.
    init(_ item: JSONValue) {
        self.init(
            value: item.bytes("value") ?? [], contentType: item.text("content_type"),
            hasLease: item["lease"] != nil, flags: item.number("consul_flags") ?? item.number("flags") ?? 0)
    }
}

/// A key that differs from its earlier state.
struct KeyChange: Sendable {
    enum Kind: String {
        case added = "added"
        case changed = "changed"
        case deleted = "deleted"
        /// The key has or had a lease.
        case skipped = "skipped"
    }

    /// A listing shows at most this much of a value.
    static let previewBytes: Int = 200

    let kind: Kind
    let key: [UInt8]
    /// The version to write; nil for a deletion.
    let target: KeyVersion?
    /// The revision that the key must still have; 0 if it must still be absent.
    let revision: UInt64
    /// The namespace or shard to which a transaction on the key goes; nil for `default`.
    let store: String?
    /// The beginning of the value that is written or deleted, with one more byte if it is longer.
    let preview: ArraySlice<UInt8>
}

/// The changes that return keys to an earlier state.
///
/// The plan is complete before the first write. So exactly the changes that were shown are applied, and it
/// does not matter if those writes cause the compaction of the earlier state.
struct RevertPlan {
    private static let maxBytes: Int = 1 << 30
    /// The approximate memory that a change takes besides its key and value.
    private static let changeOverhead: Int = 200

    private(set) var changes: [KeyChange] = []
    /// The keys that differ, but were written after the revert began.
    private(set) var conflicts: [[UInt8]] = []
    private var counts: [KeyChange.Kind: Int] = [:]
    private var byteCount: Int = 0

    func count(_ kind: KeyChange.Kind) -> Int { counts[kind] ?? 0 }
    var writeCount: Int { changes.count - count(.skipped) }

    /// Adds the change from `current`, an item of a listing or a diff, to `target`, unless they are equal.
    mutating func add(
        _ key: [UInt8], from current: JSONValue?, to target: KeyVersion?, in store: String?, isRecent: Bool
    ) throws(CommandFailure) {
        let present: KeyVersion? = current.map { KeyVersion($0) }
        if present?.value == target?.value, present?.contentType == target?.contentType,
            present?.hasLease == target?.hasLease, present?.flags == target?.flags
        {
            return
        }
        // Such keys stand for a live client, as in a lock of etcd or Consul. Deleting one could give the
        // lock to two clients, and restoring one could give it to a client that has released it.
        let isLeased: Bool = present?.hasLease == true || target?.hasLease == true
        let kind: KeyChange.Kind =
            isLeased ? .skipped : target == nil ? .deleted : present == nil ? .added : .changed
        // A slice of a value that is not written would keep all of that value in memory.
        let preview: ArraySlice<UInt8> =
            isLeased
            ? []
            : target?.value.prefix(KeyChange.previewBytes + 1)
                ?? Array((present?.value ?? []).prefix(KeyChange.previewBytes + 1))[...]
        let change: KeyChange = KeyChange(
            kind: kind, key: key, target: isLeased ? nil : target, revision: current?.number("revision") ?? 0,
            store: store, preview: preview)
        byteCount += Self.changeOverhead + key.count + (change.target?.value.count ?? preview.count)
        guard byteCount <= Self.maxBytes else {
            throw CommandFailure(
                .failure,
                "the changes exceed \(Self.maxBytes >> 30) GiB: revert longer prefixes one at a time, or use "
                    + "parley ns restore")
        }
        if isRecent, !isLeased { return conflicts.append(key) }
        changes.append(change)
        counts[kind, default: 0] += 1
    }
}

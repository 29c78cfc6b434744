package import Primitives

/// Writes keys with the revisions and versions that they have in another store.
///
/// These changes have no place in the revision history, so the history is discarded. A client that resumes
/// from a revision of the other store gets `compacted`, and never misses a change silently.
package struct ImportKeys: AuthorizedAction {
    package struct Output: ActionResult, FieldCodable {
        package static let code = ActionCode(140, 4)
        package var revision = Revision.zero
        package init() {}
        package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
            try f.hidden(&revision)
        }
    }

    package static let code = ActionCode(140, 6)
    /// Revisions must stay exact in JSON numbers.
    private static let maxRevision = Revision(1 << 52)

    /// The keys in ascending order. Version 0 deletes a key.
    package var items: [Item] = []
    /// The leases to create or renew. They get no owner, because their holders are unknown.
    package var leases: [LeaseSettings] = []
    /// The other store's revision. This store continues above it.
    package var sourceRevision = Revision.zero
    /// The revision that this store must have, so that the writes of other clients are not overwritten.
    package var expectedRevision: Revision?
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&items)
        try f.hidden(&leases)
        try f.hidden(&sourceRevision)
        try f.hidden(&expectedRevision)
        try f.check(isValid, "items", "must be sorted and have consistent revisions")
    }

    /// Whether a store could have produced these keys. A checkpoint with others would not load.
    package var isValid: Bool {
        let leaseIDs = Set(leases.map(\.id))
        func isValid(_ item: Item) -> Bool {
            guard (1...Limits.leasedKeyBytes).contains(item.key.count) else { return false }
            return item.version == 0
                || item.createRevision > .zero && item.createRevision <= item.modRevision
                    && item.modRevision <= sourceRevision && item.version <= Self.maxRevision.rawValue
                    && item.valueCount <= Limits.valueBytes
                    && (item.lease == nil || leaseIDs.contains(item.lease))
        }
        return sourceRevision <= Self.maxRevision && !leaseIDs.contains(nil) && items.allSatisfy(isValid)
            && zip(items, items.dropFirst()).allSatisfy { $0.key.lexicographicallyPrecedes($1.key) }
    }

    package var consumesSpace: Bool { !items.isEmpty || !leases.isEmpty }
    package var storedBytes: Int { items.reduce(0) { $0 + $1.key.count + $1.valueCount } }
    package var permission: RequiredPermission { RequiredPermission(.admin, .cluster) }

    package var permissions: [RequiredPermission] {
        [permission, RequiredPermission(.write, .kv), RequiredPermission(.admin, .leases)]
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        permissions
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> Output {
        if let expectedRevision, expectedRevision != state.revision {
            guard wasApplied(to: state, at: expectedRevision) else {
                throw .preconditionFailed(current: state.revision)
            }
            return Output { $0.revision = state.revision }
        }
        let steps = items.map(Self.step)
        if state.hasStorageLimits, let rejection = state.quotaRejection(of: steps) { throw rejection }
        guard leases.isEmpty || state.hasCapacity else { throw .coordination(.full) }
        for case .leasedPut(let key, _, _, let lease) in steps {
            let isLocked: Bool = unsafe key.withUnsafeBytes { unsafe state.sessionOverrides(lease, for: $0) }
            if isLocked { throw .coordination(.lockedBySession) }
        }
        for lease in leases {
            _ =
                state.renewLease(lease.id ?? "", timeToLive: lease.timeToLive)
                ?? state.grantLease(lease, isPrivate: false)
        }
        // Ordinary writes keep the sizes, quotas and lease attachments right. Their records are replaced once
        // the history no longer refers to them.
        let revision = max(state.revision, sourceRevision).next
        var results = [TransactionOutcome.Result?](repeating: nil, count: steps.count)
        state.write(steps, into: &results)
        state.revision = revision
        state.dropHistory()
        for item in items where item.version > 0 { unsafe state.current.insert(Row(item).record) }
        return Output { $0.revision = revision }
    }

    /// Whether the last change of the store was this import, whose response was lost.
    private func wasApplied(to state: Keyspace, at revision: Revision) -> Bool {
        state.revision.previous == max(revision, sourceRevision) && state.compactRevision == state.revision
            && items.allSatisfy { (try? state.row($0.key).get())?.item == ($0.version > 0 ? $0 : nil) }
    }

    private static func step(for item: Item) -> Transaction.Step {
        guard item.version > 0 else { return .delete(key: item.key, returnPrevious: false) }
        guard let lease = item.lease else {
            return .put(key: item.key, value: item.value, returnPrevious: false)
        }
        return .leasedPut(key: item.key, value: item.value, returnPrevious: false, lease: .existing(lease))
    }
}

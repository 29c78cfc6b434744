import Primitives

// Which user may read, renew and revoke a lease, or attach something to it. Generated ids are a counter, so
// an id alone proves nothing.

extension Limits {
    /// Authorization checks at most this many of a lease's holds and keys, except when revoking it. The
    /// replicated state depends on this value.
    fileprivate static let sampledLeaseContents = 64
    /// The maximum number of unreadable leases that one page of a listing skips.
    fileprivate static let scannedLeases = 10_000
}

extension ThingKind {
    /// The resources that are held under a lease.
    static let leased: [ThingKind] = [
        .locks, .elections, .semaphores, .barriers, .groups, .workers, .participants,
    ]
}

extension Lease {
    /// The prefix of generated lease ids.
    static let generatedPrefix = Array("l-".utf8)

    static func isGenerated(_ id: String) -> Bool { id.utf8.starts(with: generatedPrefix) }
}

extension RowKey {
    fileprivate init(ownerOfWaiter row: RowKey) { self.init(bytes: RowKey(.waiterOwner).bytes + row.bytes) }

    /// Returns the permission required on the resource that this row holds under a lease.
    fileprivate func needForHold(_ right: Right) -> Need {
        let name = String(decoding: bytes.dropFirst().prefix { $0 != 0 }, as: UTF8.self)
        switch kind {
        case .seatHold, .seatWaiter:
            let seat = SeatName(of: self)
            return Need(right, seat.kind.things, seat.name).concealed
        case .barrierMember: return Need(right, .barriers, name).concealed
        case .groupMember: return Need(right, .groups, name).concealed
        case .worker: return Need(right, .workers, name).concealed
        case .participant: return Need(right, .participants, name).concealed
        default: preconditionFailure("the row is not a hold under a lease: \(self)")
        }
    }
}

// MARK: - Owners

extension Coordination {
    func owner(ofLease id: String) -> String? { value(RowKey(.leaseOwner, id)) }

    mutating func setOwner(_ user: String?, ofLease id: String) {
        if let user { set(RowKey(.leaseOwner, id), user) }
    }

    mutating func removeLease(_ id: String) {
        remove(RowKey(.lease, id))
        remove(RowKey(.leaseOwner, id))
    }

    /// Returns the user that will own the lease created when the waiter acquires its lock.
    func owner(ofWaiter row: RowKey) -> String? { value(RowKey(ownerOfWaiter: row)) }

    mutating func setOwner(_ user: String?, ofWaiter row: RowKey) {
        if let user { set(RowKey(ownerOfWaiter: row), user) }
    }

    mutating func removeOwner(ofWaiter row: RowKey) { remove(RowKey(ownerOfWaiter: row)) }
}

// MARK: - Permissions

extension Keyspace {
    /// Returns the permissions required to read a lease (`.read`), or to renew it and attach to it
    /// (`.acquire`). If the caller is not allowed, the result includes a permission that it lacks.
    package func needs(to right: Right, lease id: String, by judge: Judge) -> [Need] {
        let byID = Need(right, .leases, id)
        let asAdministrator = Need(.admin, .leases, id)
        guard judge.knowsOwners, let permissions = judge.permissions,
            !permissions.denies(right, .leases, Array(id.utf8))
        else { return [byID] }
        if judge.allows(asAdministrator) { return [asAdministrator] }
        if permissions.sharesLease(id, for: right) { return [byID] }
        guard let lease = lease(id) else {
            return [Lease.isGenerated(id) ? Need(right, .leases, .some) : byID]
        }
        let owner = coordination.owner(ofLease: id)
        let isOwn = owner == judge.who.user
        // A lease created before owners were recorded, or before authentication was enabled, is authorized by
        // its id.
        if isOwn || owner == nil && !lease.isPrivate, judge.allows(byID) { return [byID] }
        let lacking = judge.allows(byID) ? asAdministrator : byID
        guard Lease.isGenerated(id) else { return [lacking] }
        if isOwn, right == .read { return [Need(.read, .leases, .some)] }
        let holds = holds(ofLease: id, limit: Limits.sampledLeaseContents)
        let contents = holds.map { $0.needForHold(right) } + needs(to: right, keysOfLease: id)
        if isOwn { return lease.isPrivate ? contents : [GrantLease().permission(for: judge)] + contents }
        // Otherwise, a lease that was created for one resource counts as part of that resource.
        let followsContents =
            lease.isPrivate ? owner == nil || right == .read : owner == nil && !holds.isEmpty
        return followsContents && !contents.isEmpty && contents.allSatisfy(judge.allows)
            ? contents : [lacking]
    }

    private func needs(to right: Right, keysOfLease id: String) -> [Need] {
        var needs: [Need] = []
        forEachKey(ofLease: id) { row in
            needs.append(Need(right == .read ? .read : .write, .kv, .name(row.key)).concealed)
            return needs.count < Limits.sampledLeaseContents
        }
        return needs
    }

    /// The permissions that a caller lacks to end the keys and holds under a lease, including those that
    /// other users attached.
    func missingPermissions(toEndContentsOf id: String, by judge: Judge) -> [Need] {
        var needs: [Need] = []
        // A lease can have many keys, so stop at the first forbidden one.
        forEachKey(ofLease: id) { row in
            guard unsafe (try? judge.demand(.write, row.record.key)) == nil else { return true }
            needs.append(Need(.write, .kv, .name(row.key)).concealed)
            return false
        }
        guard judge.knowsOwners else { return needs }
        let forbidden = holds(ofLease: id).first {
            !judge.allows($0.needForHold(.acquire)) && !judge.allows($0.needForHold(.write))
        }
        return needs + (forbidden.map { [$0.needForHold(.write)] } ?? [])
    }
}

// MARK: - Reads

extension Keyspace {
    /// Returns the reason that the reader may not see a lease, or nil if it may.
    package func readerDenial(ofLease id: String) -> AccessRefusal? {
        viewer.flatMap { $0.judge.refusal(of: needs(to: .read, lease: id, by: $0.judge)) }
    }

    /// Returns a lease as the reader may see it. Its name and metadata often reveal the resources that it
    /// holds, so they are omitted unless the reader may read those.
    package func redacted(_ lease: Lease) -> Lease {
        guard let judge = viewer?.judge else { return lease }
        let holds = holds(ofLease: lease.id, limit: Limits.sampledLeaseContents)
        guard !holds.allSatisfy({ judge.allows($0.needForHold(.read)) }) else { return lease }
        var lease = lease
        (lease.terms.name, lease.terms.meta) = ("", "")
        return lease
    }

    /// Returns a page of the leases that the reader may see, and the cursor for the next page.
    package func readableLeases(after cursor: String?, limit: Int) -> (leases: [Lease], last: String?) {
        var (leases, scanned, last): ([Lease], Int, String?) = ([], 0, nil)
        coordination.forEach(RowKey(.lease), after: cursor.map { RowKey(.lease, $0) }) { _, value in
            let lease: Lease = Coordination.decode(value)
            if readerDenial(ofLease: lease.id) == nil {
                guard leases.count < limit else {
                    last = leases.last?.id
                    return false
                }
                leases.append(redacted(lease))
            } else {
                scanned += 1
                if scanned == Limits.scannedLeases { last = lease.id }
            }
            return last == nil
        }
        return (leases, last)
    }
}

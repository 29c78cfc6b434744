import Primitives

// Decides which users may read, renew or revoke a lease, or attach something to it. Generated lease ids are
// sequential and easy to guess, so knowing an id does not authorize a caller.

extension Limits {
    /// To authorize access to a lease, at most this many of its keys and this many of its held resources
    /// (such as locks) are checked. Only revocation checks them all. Changing this value would make replicas
    /// diverge.
    fileprivate static let sampledLeaseContents = 64
    /// One page of a lease listing skips at most this many leases that the caller may not read.
    fileprivate static let scannedLeases = 10_000
}

extension ResourceKind {
    /// The kinds of resource that a client holds only while its lease is alive.
    static let leased: [ResourceKind] = [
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

    /// Returns the permission required on the leased resource, such as a lock or a worker registration, that
    /// this row represents.
    fileprivate func permissionForHold(_ permission: Permission) -> RequiredPermission {
        let name = String(decoding: bytes.dropFirst().prefix { $0 != 0 }, as: UTF8.self)
        switch kind {
        case .lockHolder, .lockWaiter:
            let lock = LockID(of: self)
            return RequiredPermission(permission, lock.kind.resourceKind, lock.name).concealed
        case .barrierMember: return RequiredPermission(permission, .barriers, name).concealed
        case .groupMember, .fencedMember: return RequiredPermission(permission, .groups, name).concealed
        case .worker: return RequiredPermission(permission, .workers, name).concealed
        case .participant: return RequiredPermission(permission, .participants, name).concealed
        default:
            preconditionFailure(
                "expected the row of a resource held under a lease, such as a lock, but got row \(self)")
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

    /// Returns the user that queued this lock waiter. That user will own the lease that is created when the
    /// waiter acquires the lock.
    func owner(ofWaiter row: RowKey) -> String? { value(RowKey(ownerOfWaiter: row)) }

    mutating func setOwner(_ user: String?, ofWaiter row: RowKey) {
        if let user { set(RowKey(ownerOfWaiter: row), user) }
    }

    mutating func removeOwner(ofWaiter row: RowKey) { remove(RowKey(ownerOfWaiter: row)) }
}

// MARK: - Permissions

extension Keyspace {
    /// Returns the permissions required to read a lease (`.read`), or to renew it and attach resources to it
    /// (`.acquire`). To deny access, it returns a permission that the caller lacks.
    package func requiredPermissions(to permission: Permission, lease id: String, by authorizer: Authorizer)
        -> [RequiredPermission]
    {
        let byID = RequiredPermission(permission, .leases, id)
        let asAdministrator = RequiredPermission(.admin, .leases, id)
        guard authorizer.checksOwners, let permissions = authorizer.permissions,
            !permissions.denies(permission, .leases, Array(id.utf8))
        else { return [byID] }
        if authorizer.allows(asAdministrator) { return [asAdministrator] }
        if permissions.sharesLease(id, for: permission) { return [byID] }
        guard let lease = lease(id) else {
            return [Lease.isGenerated(id) ? RequiredPermission(permission, .leases, .some) : byID]
        }
        let owner = coordination.owner(ofLease: id)
        let isOwn = owner == authorizer.owner
        // A permission on the lease's id is enough if the caller owns the lease, or if the lease has no
        // recorded owner (it predates owner tracking or authentication).
        if isOwn || owner == nil && !lease.isPrivate, authorizer.allows(byID) { return [byID] }
        let lacking = authorizer.allows(byID) ? asAdministrator : byID
        guard Lease.isGenerated(id) else { return [lacking] }
        if isOwn, permission == .read { return [RequiredPermission(.read, .leases, .some)] }
        let holds = holds(ofLease: id, limit: Limits.sampledLeaseContents)
        let contents =
            holds.map { $0.permissionForHold(permission) }
            + requiredPermissions(to: permission, keysOfLease: id)
        if isOwn { return lease.isPrivate ? contents : [GrantLease().permission(for: authorizer)] + contents }
        // If the caller does not own the lease, permissions on the attached keys and resources can still give
        // access to it.
        let followsContents =
            lease.isPrivate ? owner == nil || permission == .read : owner == nil && !holds.isEmpty
        return followsContents && !contents.isEmpty && contents.allSatisfy(authorizer.allows)
            ? contents : [lacking]
    }

    private func requiredPermissions(to permission: Permission, keysOfLease id: String)
        -> [RequiredPermission]
    {
        var needs: [RequiredPermission] = []
        forEachKey(ofLease: id) { row in
            needs.append(
                RequiredPermission(permission == .read ? .read : .write, .kv, .name(row.key)).concealed)
            return needs.count < Limits.sampledLeaseContents
        }
        return needs
    }

    /// Returns the permissions that the caller lacks to delete the keys and release the resources attached to
    /// a lease, including those that other users attached.
    func missingPermissions(toEndContentsOf id: String, by authorizer: Authorizer) -> [RequiredPermission] {
        var needs: [RequiredPermission] = []
        // A lease can have many keys, so stop at the first key that the caller may not delete.
        forEachKey(ofLease: id) { row in
            guard unsafe (try? authorizer.require(.write, row.record.key)) == nil else { return true }
            needs.append(RequiredPermission(.write, .kv, .name(row.key)).concealed)
            return false
        }
        guard authorizer.checksOwners else { return needs }
        let forbidden = holds(ofLease: id).first {
            !authorizer.allows($0.permissionForHold(.acquire))
                && !authorizer.allows($0.permissionForHold(.write))
        }
        return needs + (forbidden.map { [$0.permissionForHold(.write)] } ?? [])
    }
}

// MARK: - Reads

extension Keyspace {
    /// Returns the reason that the calling user may not read a lease, or nil if the read is allowed.
    package func readerDenial(ofLease id: String) -> AccessRejection? {
        authorizedReader.flatMap {
            $0.authorizer.rejection(of: requiredPermissions(to: .read, lease: id, by: $0.authorizer))
        }
    }

    /// Returns the lease, with its name and metadata removed unless the caller may read the resources
    /// attached to the lease. Those two fields often reveal the names of the resources.
    package func redacted(_ lease: Lease) -> Lease {
        guard let authorizer = authorizedReader?.authorizer else { return lease }
        let holds = holds(ofLease: lease.id, limit: Limits.sampledLeaseContents)
        guard !holds.allSatisfy({ authorizer.allows($0.permissionForHold(.read)) }) else { return lease }
        var lease = lease
        (lease.settings.name, lease.settings.meta) = ("", "")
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

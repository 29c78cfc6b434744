import Primitives

extension Keyspace {
    /// Ends the access of a restored state that was taken away between `base` and the later `state`. Returns
    /// the users that were removed. `base` is this state, unless `state` continues an earlier one.
    ///
    /// Members agree on the result even if they have read different amounts of the log, unless access has
    /// been taken away in between.
    package mutating func keepRevocations(of state: Keyspace, since base: Keyspace? = nil) -> [String] {
        let own: Access = access
        let (earlier, later): (Access, Access) = (base?.access ?? own, state.access)
        var removed: [String] = []
        for user in earlier.users.values.sorted(by: { $0.name < $1.name })
        where access.users[user.name]?.createdAt == user.createdAt {
            guard let current = later.users[user.name], current.createdAt == user.createdAt,
                later.generation(of: user.name) == earlier.generation(of: user.name)
            else {
                // A generation is at least the time of the removal that began it.
                if rules.tracksSubjects, let subject = boundUser(user.name)?.owner {
                    raiseCutoff(of: subject, to: later.generation(of: user.name) / 1_000 + 1)
                }
                removeUser(user.name)
                removed.append(user.name)
                continue
            }
            if current.password != user.password { setUser(user.name) { $0.password = current.password } }
        }
        if rules.tracksSubjects { keepBarredSubjects(of: state) }
        keepSuspensions(of: later)
        let missing: [AccessToken] = earlier.tokens.values.filter {
            later.tokens[$0.id] == nil && own.tokens[$0.id] != nil
        }
        revokeTokens(missing.map(\.id).sorted())
        if rules.forgetsRemovedNames {
            for (name, removal) in later.removedUsers where access.users[name] == nil {
                setRemoval(removal, of: name)
            }
        }
        let hasNarrowed: Bool = keepWithdrawals(of: state, since: earlier)
        keepAdministrator(of: own, later)
        if hasNarrowed || !removed.isEmpty || !missing.isEmpty || access.users != own.users {
            recordAccessChange()
        }
        return removed
    }

    /// A cluster without an administrator could not be recovered, and one without users would be open.
    private mutating func keepAdministrator(of earlier: Access, _ later: Access) {
        guard !access.users.values.contains(where: \.isAdministrator),
            let former = earlier.users.values.filter(\.isAdministrator).map(\.name).min()
        else { return }
        let successor: String? = later.activeLocalAdministrators.filter {
            access.users[$0]?.createdAt == later.users[$0]?.createdAt
        }.min()
        if let successor { return setUser(successor) { $0.roles.append(AccessRole.administrator) } }
        revokeTokens(access.tokens.ids(of: former))
        setUser(former) {
            $0.roles = [AccessRole.administrator]
            $0.password = nil
        }
    }

    /// A person whose first login came later could otherwise log in, although suspended or removed since.
    private mutating func keepBarredSubjects(of later: Keyspace) {
        for name in later.access.suspensions.keys.sorted() where access.users[name] == nil {
            guard var user = later.boundUser(name), access.identities.issuers[user.issuer] != nil else {
                continue
            }
            user.bindings = []
            setUser(name) { $0.roles = [] }
            set(user)
        }
        for row in later.coordination.keys(RowKey(.subjectCutoff))
        where access.identities.issuers[row.firstName] != nil {
            let cutoffs: [UInt64?] = [coordination.value(row), later.coordination.value(row)]
            coordination.set(row, cutoffs.compactMap(\.self).max() ?? 0)
        }
    }

    private mutating func keepSuspensions(of later: Access) {
        for name in later.suspensions.keys.sorted() where access.users[name] != nil {
            if rules.tracksSubjects, access.activeLocalAdministrators != [name] {
                setSuspended(true, person: name)
            } else {
                // The user stays usable for the recovery of access, but its credentials end.
                setUser(name) { $0.password = nil }
                revokeTokens(access.tokens.ids(of: name))
            }
            recordAccessChange()
        }
    }
}

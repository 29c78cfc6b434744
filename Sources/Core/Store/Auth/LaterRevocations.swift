import Primitives

extension Keyspace {
    /// Ends the credentials of a restored state that are no longer valid in `later`, a later state of the
    /// same history. Returns the users that were removed since.
    ///
    /// Members agree on the result even if they have read different amounts of the log, unless a credential
    /// has ended in between.
    package mutating func keepRevocations(of state: Keyspace) -> [String] {
        let (earlier, later): (Access, Access) = (access, state.access)
        var removed: [String] = []
        for user in earlier.users.values.sorted(by: { $0.name < $1.name }) {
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
        let missing: [AccessToken] = earlier.tokens.values.filter { later.tokens[$0.id] == nil }
        revokeTokens(missing.map(\.id).sorted())
        if rules.forgetsRemovedNames {
            for (name, removal) in later.removedUsers where access.users[name] == nil {
                setRemoval(removal, of: name)
            }
        }
        // A cluster without users would let anyone create the first one.
        if !access.users.values.contains(where: \.isAdministrator),
            let name = removed.first(where: { earlier.users[$0]?.isAdministrator == true })
        {
            setUser(name) { $0.roles = [AccessRole.administrator] }
        }
        if !removed.isEmpty || !missing.isEmpty || access.users != earlier.users { recordAccessChange() }
        return removed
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

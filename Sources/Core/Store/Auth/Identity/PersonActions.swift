package import Primitives

/// Suspends or resumes a user, and all other users of its subject. From level 6.
package struct SuspendUser: AccessAction, AuthorizedAction {
    package static let code: ActionCode = ActionCode(53, 205)

    package var user: String = ""
    package var isSuspended: Bool = true

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&user)
        try f.hidden(&isSuspended)
    }

    package var permission: RequiredPermission { RequiredPermission(.admin, .auth) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> AccessChange {
        guard state.access.users[user] != nil else { throw .access(.userNotFound(user)) }
        if let result = state.unchanged(user, if: state.access.isSuspended(user) == isSuspended) {
            return result
        }
        try state.changeWithoutLockout { $0.setSuspended(isSuspended, person: user) }
        return AccessChange { $0.name = user }
    }
}

/// Gives an issuer's user to another subject of that issuer. From level 6.
package struct RelinkUser: AccessAction, AuthorizedAction {
    package static let code: ActionCode = ActionCode(53, 206)

    package var user: String = ""
    package var subject: String = ""

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&user)
        try f.hidden(&subject)
    }

    package var permission: RequiredPermission { RequiredPermission(.admin, .auth) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> AccessChange {
        guard state.access.users[user] != nil else { throw .access(.userNotFound(user)) }
        guard var bound = state.boundUser(user) else { throw .access(.identity(.userIsLocal, name: user)) }
        if let result = state.unchanged(user, if: bound.subject.hasSameBytes(as: subject)) { return result }
        let old: SubjectRecord? = state.record(of: bound.owner)
        bound.subject = subject
        let new: SubjectRecord? = state.record(of: bound.owner)
        guard old?.isSuspended != true, new?.isSuspended != true else {
            throw .access(.identity(.mustResumeFirst, name: user))
        }
        try state.changeWithoutLockout { state in
            state.expel(user)
            state.revokeTokens(state.access.tokens.ids(of: user))
            // The old claims keep the user's schedules running until the new subject logs in.
            var record: SubjectRecord = new ?? old ?? SubjectRecord()
            record.issuedAt = new?.issuedAt ?? 0
            state.set(record, of: bound.owner)
            state.set(bound)
        }
        return AccessChange { $0.name = user }
    }
}

extension Access {
    package func isSuspended(_ user: String) -> Bool { suspensions[user] != nil }

    /// Whether a login has created the user. Only the root group knows.
    package func isFromIssuer(_ user: String) -> Bool { identities.issuerOfUser[user] != nil }

    /// In the root group, returns whether a client certificate can name the user. That of an issuer would
    /// outlast its logins. A namespace's `copy` may already have a later user of the name.
    package func acceptsCertificate(of user: String, in copy: Access) -> Bool {
        users[user] != nil && !isFromIssuer(user) && generation(of: user) >= copy.generation(of: user)
    }

    /// The administrators on whose behalf a credential of the whole cluster can act.
    package var activeLocalAdministrators: [String] {
        users.values.filter { $0.isAdministrator && !isSuspended($0.name) && !isFromIssuer($0.name) }.map(
            \.name)
    }
}

extension Keyspace {
    /// Whether some members cannot decode the action yet.
    package func lacksSupport(forPersonIn action: any Action) -> Bool {
        !rules.tracksSubjects && (action is SuspendUser || action is RelinkUser)
    }

    /// Logins end for good. Passwords, certificates and other tokens work again after the suspension.
    mutating func setSuspended(_ isSuspended: Bool, person user: String) {
        let subject: Subject? = boundUser(user)?.owner
        for name in subject.map({ users(of: $0).map(\.name) }) ?? [user] {
            setSuspension(isSuspended ? lastTime : nil, of: name)
            if isSuspended { revokeLogins(of: name) }
        }
        guard let subject, var record = record(of: subject) else { return }
        record.isSuspended = isSuspended
        set(record, of: subject)
        guard isSuspended else { return }
        // The subject may also have logged in as a local user.
        let bindings: Set<String> = bindingNames(of: subject.issuer)
        removeTokens {
            $0.identity.map { bindings.contains($0.binding) && $0.subject.hasSameBytes(as: subject.name) }
                == true
        }
        advanceIdentityEpoch()
    }

    mutating func setSuspension(_ since: WallTime?, of user: String) {
        guard access.suspensions[user] != since else { return }
        access.suspensions[user] = since
        if let since {
            coordination.set(RowKey(.suspension, user), since)
        } else {
            coordination.remove(RowKey(.suspension, user))
        }
    }

    /// The next login would create the user again, without its suspension.
    func checkMayRemove(_ user: String) throws(Rejection) {
        guard access.isSuspended(user), access.isFromIssuer(user) else { return }
        throw .access(.identity(.mustResumeFirst, name: user))
    }
}

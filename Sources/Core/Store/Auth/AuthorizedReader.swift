import Primitives

// Reads on behalf of a user go through a copy of the state that hides the keys that the user may not read.
// Listings, diffs, NDJSON pages and the initial state of a watch all share this one filter.

/// The principal that reads a restricted copy of the keyspace, and the keys that the copy shows.
struct AuthorizedReader: Sendable {
    let authorizer: Authorizer
    /// The keys that the principal may read.
    let keys: ReadableRanges
    var caller: ResolvedPrincipal?
}

extension Keyspace {
    /// Returns a copy of the state that shows only the keys that the principal may read, or watch.
    public func restricted(to principal: Principal, with permission: Permission = .read) -> Keyspace {
        var copy = self
        let authorizer: Authorizer = authorizer(principal)
        let keys: ReadableRanges? = authorizer.permissions?.readableRanges(permission, .kv)
        copy.authorizedReader = AuthorizedReader(
            authorizer: authorizer, keys: keys ?? ReadableRanges([], without: []))
        return copy
    }

    /// The same, with a ``caller``.
    package func restricted(for caller: ResolvedPrincipal, with permission: Permission) -> Keyspace {
        var copy: Keyspace = restricted(to: caller.principal, with: permission)
        copy.authorizedReader?.caller = caller
        return copy
    }

    /// Returns the keys that the principal may read, or watch.
    public func readableRanges(of principal: Principal, with permission: Permission = .read) -> ReadableRanges
    {
        access.permissions(of: principal, at: lastTime)?.readableRanges(permission, .kv)
            ?? ReadableRanges([], without: [])
    }

    /// Returns whether a key is visible in this copy of the keyspace, which may be restricted to one
    /// principal's keys.
    public func isReadable(_ key: some Sequence<UInt8>) -> Bool {
        authorizedReader?.keys.contains(key) ?? true
    }

    /// Returns the subranges of `range` that the reading principal may see, in iteration order.
    func readableParts(of range: KeyRange, descending: Bool = false) -> [KeyRange] {
        guard let authorizedReader else { return range.isEmpty ? [] : [range] }
        let parts = authorizedReader.keys.parts(of: range)
        return descending ? parts.reversed() : parts
    }
}

// MARK: - Users, roles and tokens

extension Keyspace {
    /// The principal whose permissions filter reads from this copy of the keyspace, or nil if reads are not
    /// filtered.
    package var reader: Principal? { authorizedReader?.authorizer.principal }

    /// The reader with its user and token, of which a namespace may have no copy.
    package var caller: ResolvedPrincipal? {
        authorizedReader?.caller ?? reader.map { ResolvedPrincipal($0, in: access, at: lastTime) }
    }

    /// Returns whether the principal that reads this copy of the keyspace has a permission. Always true if
    /// the copy is not restricted to a principal.
    package func allowsReader(_ requirement: RequiredPermission) -> Bool {
        authorizedReader?.authorizer.allows(requirement) ?? true
    }

    /// The namespaces that the reading principal administers through grants that name them, in order.
    package var ownedNamespaces: [String] {
        guard let caller = authorizedReader?.authorizer else { return [] }
        let tokenRoles: [String]? = caller.principal.token.flatMap { access.tokens[$0]?.roles }
        let roles: [String] = tokenRoles ?? access.users[caller.principal.user]?.roles ?? []
        let grants: [Grant] = roles.flatMap { access.role($0)?.grants ?? [] }
        return Set(grants.compactMap(\.namespace)).sorted().filter { name in
            !shards(of: name).isEmpty
                && (try? access.requireAdministrator(of: name, caller, at: lastTime)) != nil
        }
    }

    /// Returns users in name order, starting after `cursor`.
    package func users(after cursor: String?, limit: Int) -> [AccessUser] {
        coordination.resources(.user, after: cursor, limit: limit)
    }

    /// Returns roles in name order, starting after `cursor`. Omits the built-in `admin` role.
    package func roles(after cursor: String?, limit: Int) -> [AccessRole] {
        coordination.resources(.role, after: cursor, limit: limit)
    }

    /// Returns unexpired tokens in id order. The caller sees only its own tokens, unless it has the `read`
    /// permission on `auth`.
    package func tokens(after cursor: String?, limit: Int) -> [AccessToken] {
        var tokens: [AccessToken] = []
        if let reader, !allowsReader(RequiredPermission(.read, .auth)) {
            let ids: [String] = access.tokens.ids(of: reader.user).filter { $0 > cursor ?? "" }
            for id in ids.sorted() where tokens.count < limit {
                if let token = token(id) { tokens.append(token) }
            }
            return tokens
        }
        coordination.forEach(RowKey(.token), after: cursor.map { RowKey(.token, $0) }) { _, value in
            let stored: StoredToken = Coordination.decode(value)
            if !stored.token.hasExpired(at: lastTime) { tokens.append(stored.token) }
            return tokens.count < limit
        }
        return tokens
    }

    /// Returns the token with this id, or nil if it is unknown, has expired or is hidden from the calling
    /// user.
    package func token(_ id: String) -> AccessToken? {
        guard let token = access.tokens[id], token.expiresAt.map({ lastTime < $0 }) ?? true else {
            return nil
        }
        return token.user == reader?.user || allowsReader(RequiredPermission(.read, .auth)) ? token : nil
    }
}

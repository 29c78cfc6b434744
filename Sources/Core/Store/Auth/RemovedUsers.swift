package import Primitives

// Leases, schedules and request outcomes name their owner in every namespace, and certificates name a user
// outside the cluster. A removal can't reach them all. It starts a new generation of the name instead, which
// those references do not match.

extension Limits {
    /// The number of removed users that are remembered individually.
    static let removedUsers: Int = 10_000
}

/// The last removal of a user name. It stays as it is while a later user has the name.
struct RemovedUser: FieldCodable, Equatable {
    /// No user has this name. Its entry covers all removals that were forgotten.
    fileprivate static let forgotten: String = ""

    /// The generation of the name's next user. The first user's is zero.
    var generation: UInt64 = 0
    /// When a local user of this name was last removed. Users of issuers have no certificates.
    var localRemoval: WallTime = WallTime(milliseconds: 0)

    init() {}

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&generation)
        try f.hidden(&localRemoval)
    }
}

extension Access {
    /// Tells apart the users that have had one name.
    func generation(of user: String) -> UInt64 {
        removedUsers.isEmpty ? 0 : removedUsers[user]?.generation ?? 0
    }

    /// Returns whether a certificate is from the time of an earlier user of its name. An unknown time of
    /// issue counts as early.
    package func belongsToRemovedUser(certificateOf name: String, issuedAt: WallTime?) -> Bool {
        guard !removedUsers.isEmpty, let removal = removedUsers[name]?.localRemoval, removal.milliseconds > 0
        else { return false }
        // The creation is the earlier time if a clock that ran ahead has been corrected.
        return issuedAt.map { $0 < min(removal, users[name]?.createdAt ?? removal) } ?? true
    }
}

extension Authorizer {
    /// The name under which the user's leases and requests are stored. User names contain no slash.
    package var owner: String { generation == 0 ? principal.user : "\(principal.user)/\(generation)" }
}

extension Keyspace {
    mutating func setRemoval(_ removal: RemovedUser?, of user: String) {
        access.removedUsers[user] = removal
        if let removal {
            coordination.set(RowKey(.removedUser, user), removal)
        } else {
            coordination.remove(RowKey(.removedUser, user))
        }
    }

    mutating func recordRemoval(of user: String) {
        guard rules.forgetsRemovedNames else { return }
        var removal: RemovedUser = access.removedUsers[user] ?? RemovedUser()
        // A counter alone would repeat after a restore.
        removal.generation = max(removal.generation + 1, UInt64(clamping: lastTime.milliseconds))
        if boundUser(user) == nil { removal.localRemoval = lastTime }
        setRemoval(removal, of: user)
    }

    /// A new user's name may be one of those that were forgotten.
    mutating func assumeForgottenRemoval(of user: String) {
        guard access.removedUsers[user] == nil, let forgotten = access.removedUsers[RemovedUser.forgotten]
        else { return }
        setRemoval(forgotten, of: user)
    }

    /// Keeps the table within its limit. The users of issuers go first, because forgetting them invalidates
    /// no certificate.
    mutating func trimRemovedUsers() {
        guard access.removedUsers.count > access.users.count + Limits.removedUsers else { return }
        let unused: [(key: String, value: RemovedUser)] = access.removedUsers
            .filter { $0.key != RemovedUser.forgotten && access.users[$0.key] == nil }
            .sorted { ($0.value.localRemoval, $0.key) < ($1.value.localRemoval, $1.key) }
        var forgotten: RemovedUser = access.removedUsers[RemovedUser.forgotten] ?? RemovedUser()
        for (name, removal) in unused.dropLast(Limits.removedUsers / 10 * 9) {
            forgotten.generation = max(forgotten.generation, removal.generation)
            forgotten.localRemoval = max(forgotten.localRemoval, removal.localRemoval)
            setRemoval(nil, of: name)
        }
        setRemoval(forgotten, of: RemovedUser.forgotten)
    }

    /// Clears the references that removals under earlier rules have left in the root group.
    mutating func forgetRemovedNames() {
        guard access.isBootstrapped, access.mirroredVersion == nil else { return }
        let owners: Set<String> = Set(schedules(limit: Limits.schedules).compactMap(\.owner))
        let removed: [String] = owners.filter { access.users[$0] == nil }.sorted()
        for user in removed { recordRemoval(of: user) }
        let hadRoles: Bool = removeMissingRoles()
        if hadRoles || !removed.isEmpty { recordAccessChange() }
        for name in deletedNamespaces where shards(of: name).isEmpty { suspendGrants(on: name) }
    }
}

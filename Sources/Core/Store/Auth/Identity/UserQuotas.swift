// Logins create users, and nothing tells the cluster when a person or a job has gone. So each issuer has a
// quota, at which the users whose logins have ended make room for new ones.

import Primitives

extension Limits {
    /// Issuers leave at least this many of the ``users`` free.
    static let reservedUsers: Int = 500
    /// Before level 6, only users without a login for this long were evicted.
    static let idleUserMilliseconds: Int64 = 30 * 86_400_000
    /// A removal makes all namespaces compare all users, so it takes this many at once.
    fileprivate static let usersPerEviction: Int = 500
}

extension Access {
    package func userCount(of issuer: String) -> Int { identities.userCounts[issuer] ?? 0 }

    /// Four fifths of the room that all other users leave, so that another issuer still finds some.
    package func userQuota(of issuer: String) -> Int {
        max(0, Limits.users - Limits.reservedUsers - (users.count - userCount(of: issuer))) * 4 / 5
    }
}

extension Keyspace {
    /// In this and the next functions, `issuer` is nil for a local user.
    func rejectionOfNewUser(of issuer: String?) -> AccessRejection? {
        guard !hasRoom(forUserOf: issuer), evictableUsers(for: issuer).first(where: { _ in true }) == nil
        else { return nil }
        guard let issuer, rules.tracksSubjects else { return .tooMany(Limits.users) }
        return .identity(.tooManyUsers, name: issuer)
    }

    mutating func makeRoom(forUserOf issuer: String?) {
        guard !hasRoom(forUserOf: issuer) else { return }
        for user in nextEvictions(for: issuer) {
            // Unlike a removal, this leaves the subject's JWTs valid.
            recordRemoval(of: user)
            dropUser(user)
            revokeTokens(access.tokens.ids(of: user))
        }
        recordAccessChange()
    }

    /// Returns how many of an issuer's users can't be evicted.
    package func activeUserCount(of issuer: String) -> Int {
        let owners: Set<String> = scheduleOwners
        return access.identities.issuerOfUser.count { $0.value == issuer && isInUse($0.key, owners) }
    }

    private func hasRoom(forUserOf issuer: String?) -> Bool {
        guard let issuer, rules.tracksSubjects else { return access.users.count < Limits.users }
        return access.userCount(of: issuer) < access.userQuota(of: issuer)
    }

    /// Returns, in no order, the unused users of the issuer and of those that have more users.
    private func evictableUsers(for issuer: String?) -> some Sequence<String> {
        let owners: Set<String> = scheduleOwners
        let count: Int = issuer.map(access.userCount) ?? 0
        let cutoff: Int64 = lastTime.milliseconds - Limits.idleUserMilliseconds
        return access.identities.issuerOfUser.lazy.filter { user, source in
            guard rules.tracksSubjects else {
                return issuer != nil && issuedAt(user) <= cutoff / 1_000
                    && access.users[user].map { $0.createdAt.milliseconds <= cutoff } == true
                    && !isInUse(user, owners)
            }
            return (source == issuer || access.userCount(of: source) > count) && !isInUse(user, owners)
        }.map(\.key)
    }

    /// The root group doesn't know the schedules in namespaces, so their possible owners go last. Otherwise
    /// the issuer's own users go first, by the time of their last login.
    private func nextEvictions(for issuer: String?) -> [String] {
        var scheduling: Set<String> = [AccessRole.administrator]
        for role in access.roles.values {
            let foreign: [Grant] = role.grants.filter { $0.namespace != nil && !$0.isDenial }
            if foreign.contains(where: { $0.moved(to: nil).applies(.write, .schedules) }) {
                scheduling.insert(role.name)
            }
        }
        let ranked: [(rank: Int, issuedAt: UInt64, name: String)] = evictableUsers(for: issuer).map { name in
            let maySchedule: Bool = !scheduling.isDisjoint(with: access.users[name]?.roles ?? [])
            let isForeign: Bool = access.identities.issuerOfUser[name] != issuer
            let rank: Int = rules.tracksSubjects ? (maySchedule ? 2 : 0) + (isForeign ? 1 : 0) : 0
            return (rank, issuedAt(name), name)
        }
        let first: Int? = ranked.map(\.rank).min()
        return ranked.filter { $0.rank == first }.sorted { $0 < $1 }.prefix(Limits.usersPerEviction).map(
            \.name)
    }

    private func issuedAt(_ user: String) -> UInt64 { boundUser(user)?.issuedAt ?? 0 }

    private var scheduleOwners: Set<String> { Set(schedules(limit: Limits.schedules).compactMap(\.owner)) }

    /// Whether the user has a valid token, a schedule, or a state that its next login would not restore.
    private func isInUse(_ user: String, _ scheduleOwners: Set<String>) -> Bool {
        scheduleOwners.contains(user) || access.isSuspended(user) || access.limits[user] != nil
            || access.maxTokenLifetime(of: user) != nil || coordination.contains(OwnerLabel.row(.user, user))
            || access.tokens.ids(of: user).contains { access.tokens[$0]?.hasExpired(at: lastTime) == false }
    }
}

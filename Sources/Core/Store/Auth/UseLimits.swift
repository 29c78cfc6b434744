package import Primitives

// How much somebody may use of each node. The cluster agrees on the numbers; each node counts by itself.

/// How much somebody may use of each node; nil: as much as there is.
public struct UseLimits: Sendable, Equatable {
    /// Stands for every user without limits of his own, and for every address from which nobody known comes.
    public static let everybody = "*"

    /// Whose they are.
    public package(set) var user = ""
    /// Requests a second.
    public package(set) var requests: Int?
    /// Bytes a second, both ways together.
    public package(set) var bytes: Int?
    /// Open connections.
    public package(set) var connections: Int?
    /// Streams.
    public package(set) var watches: Int?
    /// Requests whose answers are held back until something happens.
    public package(set) var waiters: Int?

    /// No limits.
    public init() {}
}

extension UseLimits: Fielded {
    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f("user", &user, .name.needed)
        try f("requests_per_s", &requests, .number(1...1_000_000_000))
        try f("bytes_per_s", &bytes, .number(1...1_000_000_000_000))
        try f("connections", &connections, .number(1...1_000_000))
        try f("watches", &watches, .number(0...1_000_000))
        try f("waiters", &waiters, .number(0...1_000_000))
    }
}

extension Keyspace {
    /// The limits of users in the order of their names, from the one after `cursor` on.
    package func useLimits(after cursor: String?, limit: Int) -> [UseLimits] {
        coordination.things(.useLimits, after: cursor, limit: limit)
    }

    mutating func set(_ limits: UseLimits) {
        access.limits[limits.user] = limits
        coordination.set(RowKey(.useLimits, limits.user), limits)
    }

    mutating func removeLimits(of user: String) {
        guard access.limits.removeValue(forKey: user) != nil else { return }
        coordination.remove(RowKey(.useLimits, user))
    }
}

/// Limits somebody, or everybody who has no limits of his own. What is not said is not limited any more.
package struct PutLimits: AccessAction, AuthorizedAction {
    package static let code = ActionCode(53, 9), needsRoom = true
    package var limits = UseLimits()
    package init() {}
    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) { try limits.fields(&f) }

    package var permission: Need { Need(.admin, .auth) }

    package func carryOut(in state: inout Keyspace, for _: RequestID) throws(Refusal) -> AccessChange {
        guard state.access.isFounded else { throw .access(.notFounded) }
        let isKnown = state.access.users[limits.user] != nil || limits.user == UseLimits.everybody
        guard isKnown else { throw .access(.userNotFound(limits.user)) }
        let isNew = state.access.limits[limits.user] == nil
        guard state.hasRoom else { throw .coordination(.full) }
        state.set(limits)
        state.changeAccess()
        return AccessChange { ($0.name, $0.isNew) = (limits.user, isNew) }
    }
}

/// Takes somebody's limits away.
package struct DeleteLimits: AccessAction, AuthorizedAction {
    package static let code = ActionCode(53, 10)
    package var user = ""
    package init() {}
    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) { try f("user", &user) }

    package var permission: Need { Need(.admin, .auth) }

    package func carryOut(in state: inout Keyspace, for _: RequestID) throws(Refusal) -> AccessChange {
        if state.access.limits[user] != nil {
            state.removeLimits(of: user)
            state.changeAccess()
        }
        return AccessChange { $0.name = user }
    }
}

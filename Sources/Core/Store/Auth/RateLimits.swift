package import Primitives

// Per-user rate and concurrency limits. The limits are replicated, but each node counts usage separately.

/// A user's limits on each node. Nil means unlimited.
public struct RateLimits: Sendable, Equatable {
    /// The special user name for the default limits. They apply to each user that has no limits of its own,
    /// and to each address that sends unauthenticated requests.
    public static let defaultUser = "*"

    /// The user that the limits apply to.
    public package(set) var user = ""
    /// The maximum requests per second.
    public package(set) var requests: Int?
    /// The maximum bytes per second, sent and received combined.
    public package(set) var bytes: Int?
    /// The maximum number of open connections.
    public package(set) var connections: Int?
    /// The maximum number of watch streams.
    public package(set) var watches: Int?
    /// The maximum number of long-polling requests.
    public package(set) var waiters: Int?

    /// Creates a value without limits.
    public init() {}
}

extension RateLimits: FieldCodable {
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("user", &user, .name.required)
        try f("requests_per_s", &requests, .number(1...1_000_000_000))
        try f("bytes_per_s", &bytes, .number(1...1_000_000_000_000))
        try f("connections", &connections, .number(1...1_000_000))
        try f("watches", &watches, .number(0...1_000_000))
        try f("waiters", &waiters, .number(0...1_000_000))
    }
}

extension Keyspace {
    /// Returns the rate limits in order of user name, starting after `cursor`.
    package func rateLimits(after cursor: String?, limit: Int) -> [RateLimits] {
        coordination.resources(.rateLimits, after: cursor, limit: limit)
    }

    mutating func set(_ limits: RateLimits) {
        access.limits[limits.user] = limits
        coordination.set(RowKey(.rateLimits, limits.user), limits)
    }

    mutating func removeLimits(of user: String) {
        guard access.limits.removeValue(forKey: user) != nil else { return }
        coordination.remove(RowKey(.rateLimits, user))
        coordination.remove(OwnerLabel.row(.limits, user))
    }
}

/// Sets a user's limits or the default limits. Omitted fields become unlimited.
package struct PutRateLimits: AccessAction, AuthorizedAction {
    package static let code = ActionCode(53, 9)
    package func usesReserve(in _: Keyspace) -> Bool { true }
    package var limits = RateLimits()
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try limits.fields(&f) }

    package var permission: RequiredPermission { RequiredPermission(.admin, .auth) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> AccessChange {
        guard state.access.isBootstrapped else { throw .access(.notBootstrapped) }
        let isKnown = state.access.users[limits.user] != nil || limits.user == RateLimits.defaultUser
        guard isKnown else { throw .access(.userNotFound(limits.user)) }
        if let result = state.unchanged(limits.user, if: state.access.limits[limits.user] == limits) {
            return result
        }
        let isNew = state.access.limits[limits.user] == nil
        guard state.hasCapacity else { throw .coordination(.full) }
        state.set(limits)
        state.recordAccessChange()
        return AccessChange { ($0.name, $0.isNew) = (limits.user, isNew) }
    }
}

/// Removes a user's limits.
package struct DeleteRateLimits: AccessAction, AuthorizedAction {
    package static let code = ActionCode(53, 10)
    package var user = ""
    package init() {}
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) { try f("user", &user) }

    package var permission: RequiredPermission { RequiredPermission(.admin, .auth) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> AccessChange {
        if state.access.limits[user] != nil {
            state.removeLimits(of: user)
            state.recordAccessChange()
        }
        return AccessChange { $0.name = user }
    }
}

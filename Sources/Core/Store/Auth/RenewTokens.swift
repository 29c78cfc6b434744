package import Primitives

/// Postpones the expiry of login tokens. A token that has expired or was revoked stays invalid.
package struct RenewTokens: AccessAction {
    package static let code: ActionCode = ActionCode(53, 13)

    package var ids: [String] = []
    /// In milliseconds.
    package var timeToLive: Int64 = 0

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&ids)
        try f.hidden(&timeToLive)
    }

    package func requiredPermissions(in _: Keyspace, by _: Authorizer) -> [RequiredPermission]? {
        nil  // Only nodes propose this action.
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> AccessChange {
        var isChanged: Bool = false
        for id in ids {
            guard var token = state.access.tokens[id], token.isLogin, let expiry = token.expiresAt,
                state.lastTime < expiry
            else { continue }
            let age: Int64 = max(0, state.lastTime.milliseconds - token.createdAt.milliseconds)
            let allowed: Int64 = state.access.maxTokenLifetime(of: token.user).map { $0 - age } ?? .max
            let end: WallTime = state.tokenExpiry(after: min(timeToLive, allowed))
            guard expiry < end else { continue }
            token.expiresAt = end
            state.set(token)
            isChanged = isChanged || state.isMirrored(token)
        }
        if isChanged { state.recordAccessChange() }
        return AccessChange()
    }
}

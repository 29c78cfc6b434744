package import Primitives
import Security
package import Store

/// Identifies callers and checks their permissions against the replica's current state. It never waits.
package final class Authenticator {
    private static let maxTimerMilliseconds: Int64 = 86_400_000

    private let host: any AdmissionHost
    private var tokens: TokenCache = TokenCache()
    private var reviewedVersion: UInt64 = 0
    /// The earliest expiry of a token that has passed a check since the last review began.
    package private(set) var nextExpiry: Instant = .never
    /// The number of reviews that have begun. Every frontend reauthorizes its open calls when it changes.
    package private(set) var reviewCount: Int = 0

    init(host: any AdmissionHost) { self.host = host }

    /// Whether permissions have changed, or a token has expired, since the last review began.
    package func isReviewDue(version: UInt64, at now: Instant) -> Bool {
        reviewedVersion != version || nextExpiry <= now
    }

    /// Changes whenever logins through issuers are revoked.
    package var identityEpoch: UInt64 { (host.rootAccess ?? host.accessState).identities.epoch }

    package func beginReview() {
        reviewedVersion = host.access.version
        nextExpiry = .never
        reviewCount += 1
    }

    package func token(_ id: String) -> AccessToken? {
        host.rootAccess?.tokens[id] ?? host.accessState.tokens[id]
    }

    /// Returns the user that the credentials prove, without hashing a password.
    package func principal(with credentials: Credentials, from client: ClientInfo) -> Principal? {
        var claimed: Principal?
        return try? principal(with: credentials, from: client, claimed: &claimed)
    }

    private func principal(
        with credentials: Credentials, from client: ClientInfo, claimed: inout Principal?
    ) throws(IdentityFailure) -> Principal {
        let access: Access = host.accessState
        func exists(_ user: String) -> Bool { access.users[user] ?? host.rootAccess?.users[user] != nil }
        switch credentials {
        case .malformed: throw .malformed
        case .none:
            guard let name = client.certificateName else { throw .noCredentials }
            if name == SecretHolder.certificateName, !client.isNode {
                guard let user = SecretHolder.user(in: host.rootAccess ?? access, at: host.authTime) else {
                    throw .noAdministrator
                }
                claimed = Principal(user: user, token: SecretHolder.tokenID)
                return Principal(user: user)
            }
            guard !client.isNode, (host.rootAccess ?? access).acceptsCertificate(of: name, in: access) else {
                throw .unknownCertificate
            }
            claimed = Principal(user: name)
            // Either state can be the more recent one.
            let issuedAt: WallTime? = client.certificateIssuedAt
            guard !access.belongsToRemovedUser(certificateOf: name, issuedAt: issuedAt),
                host.rootAccess?.belongsToRemovedUser(certificateOf: name, issuedAt: issuedAt) != true
            else { throw .certificateOfRemovedUser }
            return Principal(user: name)
        case .token(TokenFormat.recoveryID, let secret):
            guard host.isRecoveryToken(secret) else { throw .wrongRecoveryToken }
            guard let name = access.activeLocalAdministrators.min() else {
                throw .noAdministrator
            }
            claimed = Principal(user: name, token: TokenFormat.recoveryID)
            return Principal(user: name)
        case .token(let id, let secret):
            guard let token = token(id) else { throw .unknownToken }
            claimed = Principal(user: token.user, token: id)
            guard Crypto.constantTimeEquals(Crypto.digest(secret.bytes), token.digest.bytes) else {
                throw .unknownToken
            }
            return Principal(user: token.user, token: id)
        case .password(let user, let password):
            // An unknown name is not logged, because it may be a password typed into the wrong field.
            if exists(user) { claimed = Principal(user: user) }
            guard host.isVerified(password, of: user) else { throw .wrongPassword }
            return Principal(user: user)
        }
    }

    /// Sets the caller if the credentials are valid, and clears it if they are not.
    package func identify(_ call: some CallDescription) {
        if denial(of: call.ticket, call.credentials, []) != nil { call.ticket.caller = nil }
    }

    /// The first check of a call, which may use and fill the token cache.
    func denial(of call: some CallDescription, _ ticket: Ticket, version: UInt64) -> Refusal? {
        let required: [RequiredPermission] = call.permissions
        ticket.heldPermissions = required
        guard ticket.caller == nil, let token = call.cacheableToken else {
            return denial(of: ticket, call.credentials, required)
        }
        if let cached = tokens.caller(with: token.text, in: token.slot),
            cached.isCurrent(in: version, at: host.authTime)
        {
            ticket.principal = cached.principal
            return denial(of: ticket, as: cached, required)
        }
        let refusal: Refusal? = denial(of: ticket, call.credentials, required)
        if let caller = ticket.caller, caller.principal.token != nil {
            tokens.insert(caller, with: token.text, in: token.slot)
        }
        return refusal
    }

    /// Returns why the caller lacks one of the permissions now; nil if it has them all.
    package func denial(
        of ticket: Ticket, _ credentials: @autoclosure () -> Credentials, _ required: [RequiredPermission]
    ) -> Refusal? {
        if let caller = ticket.caller.flatMap(current) { return denial(of: ticket, as: caller, required) }
        do throws(IdentityFailure) {
            let proven: Principal = try principal(
                with: credentials(), from: ticket.client, claimed: &ticket.principal)
            guard let caller = resolve(proven) else { return .denied(.unknownPrincipal) }
            return denial(of: ticket, as: caller, required)
        } catch { return ticket.caller == nil ? .unauthenticated(error) : .denied(.unknownPrincipal) }
    }

    /// Returns why an open call may not continue; nil if it may.
    package func reauthorize(_ ticket: Ticket, _ credentials: @autoclosure () -> Credentials) -> Refusal? {
        if let refusal = denial(of: ticket, credentials(), ticket.heldPermissions) { return refusal }
        guard let visible = ticket.visibleRanges, let principal = ticket.caller?.principal,
            host.keyspace.readableRanges(of: principal, with: visible.permission) != visible.keys
        else { return nil }
        return .denied(.denied(user: principal.user, visible.permission, .kv, name: []))
    }

    private func denial(
        of ticket: Ticket, as caller: ResolvedPrincipal, _ required: [RequiredPermission]
    ) -> Refusal? {
        if let rejection = caller.authorizer.rejection(of: required) {
            // A client that only lacks a permission is known, so the call counts against its user's limits.
            if ticket.caller == nil { ticket.caller = caller }
            return .denied(rejection)
        }
        ticket.caller = caller
        if ticket.initialCaller == nil { ticket.initialCaller = caller }
        if let end = caller.validUntil {
            let left: Int64 = min(
                max(0, end.milliseconds - host.wall.milliseconds), Self.maxTimerMilliseconds)
            nextExpiry = min(nextExpiry, host.now + .milliseconds(Int(left)))
        }
        return nil
    }

    /// Returns the caller with its current permissions; nil if its token or password is no longer valid.
    private func current(_ caller: ResolvedPrincipal) -> ResolvedPrincipal? {
        if caller.isCurrent(in: host.access.version, at: host.authTime) { return caller }
        return resolve(caller.principal).flatMap {
            $0.passwordVersion == caller.passwordVersion && $0.generation == caller.generation ? $0 : nil
        }
    }

    private func resolve(_ principal: Principal) -> ResolvedPrincipal? {
        let time: WallTime = host.authTime
        let caller: ResolvedPrincipal = ResolvedPrincipal(
            principal, in: host.accessState, root: host.rootAccess, at: time)
        guard caller.isCurrent(in: caller.version, at: time) else { return nil }
        if let token = caller.token, !token.hasRecordedUse(at: time) { host.recordUse(ofToken: token.id) }
        return caller
    }
}

// The authenticated caller of each request in flight, while authentication is enabled.
import API
import Cryptography
import Primitives
import Store

/// The caller of a request in flight, and the permissions that it must keep until the request ends.
struct Caller {
    /// The principal and its permissions when the request arrived.
    let resolved: ResolvedPrincipal
    var requiredPermissions: [RequiredPermission]
    /// The keys to which a watch or long listing was restricted, and the permission that selected them.
    var visibleRanges: (keys: ReadableRanges, right: Permission)?

    var principal: Principal { resolved.principal }
}

/// A verified `Authorization` value and its principal.
private final class VerifiedToken {
    let header: Redacted
    let resolved: ResolvedPrincipal

    init(_ header: ArraySlice<UInt8>, _ resolved: ResolvedPrincipal) {
        (self.header, self.resolved) = (Redacted(Array(header)), resolved)
    }
}

/// The callers of all requests in flight, by connection slot.
final class Callers {
    private var bySlot: [(generation: UInt32, caller: Caller)?] = []
    /// The last verified token on each connection slot.
    private var tokens: [VerifiedToken?] = []
    /// The verified tokens by principal, cleared when permissions change. A client's many connections share
    /// one copy of its token, which then stays in the CPU cache.
    private var shared: [Principal: VerifiedToken] = [:]
    /// The version of the auth state against which the callers were last checked.
    var version: UInt64 = 0 {
        didSet { if version != oldValue { shared = [:] } }
    }
    /// The earliest expiry of any caller's token.
    var nextExpiry = Instant.never
    var passwords = PasswordCache()
    /// Whether the node's copy of users and permissions can be relied on.
    var readiness = AuthReadiness()

    subscript(handle: RequestHandle) -> Caller? {
        get { has(handle) ? bySlot[Int(handle.slot)]?.caller : nil }
        set {
            // When clearing, check that the entry still belongs to this request: another connection may have
            // reused the slot.
            guard newValue != nil || has(handle) else { return }
            while bySlot.count <= handle.slot { bySlot.append(nil) }
            bySlot[Int(handle.slot)] = newValue.map { (handle.generation, $0) }
        }
    }

    /// Returns the principal of the request in flight on a connection.
    func resolvedPrincipal(on handle: RequestHandle) -> ResolvedPrincipal? {
        has(handle) ? bySlot[Int(handle.slot)]?.caller.resolved : nil
    }

    private func has(_ handle: RequestHandle) -> Bool {
        handle.slot < bySlot.count && bySlot[Int(handle.slot)]?.generation == handle.generation
    }

    /// Caches the principal that the token in this `Authorization` value authenticated.
    func cache(_ header: ArraySlice<UInt8>, of resolved: ResolvedPrincipal, on handle: RequestHandle) {
        let isShared = shared[resolved.principal].map {
            $0.resolved.version == resolved.version && Crypto.constantTimeEquals(header, $0.header.bytes)
        }
        if isShared != true { shared[resolved.principal] = VerifiedToken(header, resolved) }
        while tokens.count <= handle.slot { tokens.append(nil) }
        tokens[Int(handle.slot)] = shared[resolved.principal]
    }

    /// Returns the cached principal if the connection last sent the same `Authorization` value. The
    /// comparison takes constant time, because a proxy sends many clients' tokens over one connection.
    func cachedPrincipal(of header: ArraySlice<UInt8>, on handle: RequestHandle) -> ResolvedPrincipal? {
        guard handle.slot < tokens.count, let last = tokens[Int(handle.slot)] else { return nil }
        return Crypto.constantTimeEquals(header, last.header.bytes) ? last.resolved : nil
    }
}

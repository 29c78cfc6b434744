// The authenticated caller of each request in flight, while authentication is enabled.
import API
import Cryptography
import Primitives
import Store

/// The caller of a request in flight, and the permissions that it must keep until the request ends.
struct Caller {
    /// The principal and its permissions when the request arrived.
    let known: KnownPrincipal
    var needs: [Need]
    /// The keys to which a watch or long listing was restricted, and the permission that selected them.
    var sight: (keys: Sight, right: Right)?

    var who: Principal { known.who }
}

/// A verified `Authorization` value and its principal.
private final class GoodToken {
    let field: Sealed
    let known: KnownPrincipal

    init(_ field: ArraySlice<UInt8>, _ known: KnownPrincipal) {
        (self.field, self.known) = (Sealed(Array(field)), known)
    }
}

/// The callers of all requests in flight, by connection slot.
final class Callers {
    private var bySlot: [(generation: UInt32, caller: Caller)?] = []
    /// The last verified token of each slot.
    private var tokens: [GoodToken?] = []
    /// The same tokens by principal, since permissions last changed. A client has many connections, and one
    /// shared copy stays in the CPU cache.
    private var shared: [Principal: GoodToken] = [:]
    /// The version of the auth state against which the callers were last checked.
    var version: UInt64 = 0 {
        didSet { if version != oldValue { shared = [:] } }
    }
    /// The earliest expiry of any caller's token.
    var nextEnd = Instant.never
    var passwords = KnownPasswords()
    /// Whether the node's copy of users and permissions can be relied on.
    var readiness = AuthReadiness()

    subscript(handle: RequestHandle) -> Caller? {
        get { has(handle) ? bySlot[Int(handle.slot)]?.caller : nil }
        set {
            // The slot of a closed connection may have been reused.
            guard newValue != nil || has(handle) else { return }
            while bySlot.count <= handle.slot { bySlot.append(nil) }
            bySlot[Int(handle.slot)] = newValue.map { (handle.generation, $0) }
        }
    }

    /// Returns the principal of the request in flight on a connection.
    func known(on handle: RequestHandle) -> KnownPrincipal? {
        has(handle) ? bySlot[Int(handle.slot)]?.caller.known : nil
    }

    private func has(_ handle: RequestHandle) -> Bool {
        handle.slot < bySlot.count && bySlot[Int(handle.slot)]?.generation == handle.generation
    }

    /// Caches the principal that the token in this `Authorization` value authenticated.
    func remember(_ field: ArraySlice<UInt8>, of known: KnownPrincipal, on handle: RequestHandle) {
        let isShared = shared[known.who].map {
            $0.known.version == known.version && Secret.isSame(field, $0.field.bytes)
        }
        if isShared != true { shared[known.who] = GoodToken(field, known) }
        while tokens.count <= handle.slot { tokens.append(nil) }
        tokens[Int(handle.slot)] = shared[known.who]
    }

    /// Returns the cached principal if the connection last sent the same `Authorization` value. The
    /// comparison takes constant time, because a proxy sends many clients' tokens over one connection.
    func sender(of field: ArraySlice<UInt8>, on handle: RequestHandle) -> KnownPrincipal? {
        guard handle.slot < tokens.count, let last = tokens[Int(handle.slot)] else { return nil }
        return Secret.isSame(field, last.field.bytes) ? last.known : nil
    }
}

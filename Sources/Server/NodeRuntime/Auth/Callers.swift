// Who has a request under way on which connection, while rights count.
import API
import Cryptography
import Primitives
import Store

/// Who sent the request under way on a connection, and what it needs for as long as it goes on.
struct Caller {
    /// He and his rights, as they were when he came.
    let known: KnownPrincipal
    var needs: [Need]
    /// The keys that a watch or a long list was limited to, and by which permission.
    var sight: (keys: Sight, right: Right)?

    var who: Principal { known.who }
}

/// A token as it was sent, and whose it is.
private final class GoodToken {
    let field: Sealed
    let known: KnownPrincipal

    init(_ field: ArraySlice<UInt8>, _ known: KnownPrincipal) {
        (self.field, self.known) = (Sealed(Array(field)), known)
    }
}

/// Everybody who has a request under way, by the slot of his connection.
final class Callers {
    private var bySlot: [(generation: UInt32, caller: Caller)?] = []
    /// The last good token that came in each slot.
    private var tokens: [GoodToken?] = []
    /// The same by whose they are, since rights changed last. A client has many connections, and one copy
    /// for all of them stays in the processor's cache.
    private var shared: [Principal: GoodToken] = [:]
    /// Up to which change of users and rights they were looked at.
    var version: UInt64 = 0 {
        didSet { if version != oldValue { shared = [:] } }
    }
    /// When the first token ends by which one of them was recognised.
    var nextEnd = Instant.never
    var passwords = KnownPasswords()
    /// Whether the node's copy of users and permissions can be relied on.
    var readiness = AuthReadiness()

    subscript(handle: RequestHandle) -> Caller? {
        get { has(handle) ? bySlot[Int(handle.slot)]?.caller : nil }
        set {
            // The slot of a connection that is gone may be another one's by now.
            guard newValue != nil || has(handle) else { return }
            while bySlot.count <= handle.slot { bySlot.append(nil) }
            bySlot[Int(handle.slot)] = newValue.map { (handle.generation, $0) }
        }
    }

    /// Who has a request under way on a connection.
    func known(on handle: RequestHandle) -> KnownPrincipal? {
        has(handle) ? bySlot[Int(handle.slot)]?.caller.known : nil
    }

    private func has(_ handle: RequestHandle) -> Bool {
        handle.slot < bySlot.count && bySlot[Int(handle.slot)]?.generation == handle.generation
    }

    /// Somebody was recognised by a token in this `Authorization`.
    func remember(_ field: ArraySlice<UInt8>, of known: KnownPrincipal, on handle: RequestHandle) {
        let isShared = shared[known.who].map {
            $0.known.version == known.version && Secret.isSame(field, $0.field.bytes)
        }
        if isShared != true { shared[known.who] = GoodToken(field, known) }
        while tokens.count <= handle.slot { tokens.append(nil) }
        tokens[Int(handle.slot)] = shared[known.who]
    }

    /// Who it was that sent the same `Authorization` last. A proxy sends those of many over one connection,
    /// so how long this takes must tell nothing of the one before.
    func sender(of field: ArraySlice<UInt8>, on handle: RequestHandle) -> KnownPrincipal? {
        guard handle.slot < tokens.count, let last = tokens[Int(handle.slot)] else { return nil }
        return Secret.isSame(field, last.field.bytes) ? last.known : nil
    }
}

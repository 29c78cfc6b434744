/// Memory from one ``BufferPool``, which gets it back when the last copy of the reservation is gone.
///
/// Up to ``BufferPool/smallBytes``, it allocates nothing and touches nothing that threads share.
public struct Reservation: Sendable {
    /// The unchecked conformance is safe: only a reservation's holder changes it. Other threads merely keep
    /// it alive.
    @usableFromInline final class Grant: @unchecked Sendable {
        let pool: BufferPool
        var claim: BufferPool.Claim

        init(_ pool: BufferPool, owner: Int?) {
            self.pool = pool
            claim = BufferPool.Claim(owner: owner)
        }

        deinit { if claim.bytes > 0 { pool.force(&claim, to: 0) } }
    }

    @usableFromInline var grant: Grant?
    /// The reserved bytes; 0 while the size is small.
    public private(set) var bytes: Int = 0

    /// Creates an empty reservation.
    public init() {}

    /// Keeps the memory reserved for as long as it lives; nil if there is none.
    public var token: (any AnyObject & Sendable)? { bytes > 0 ? grant : nil }

    /// Changes the size before the memory is used. Returns false, and changes nothing, if it does not fit.
    /// An `owner`, such as the hash of a client's address, always leaves a part of the pool to others.
    @inlinable public mutating func resize(
        to size: Int, in pool: @autoclosure () -> BufferPool, for owner: @autoclosure () -> Int? = nil
    ) -> Bool {
        guard size > max(bytes, BufferPool.smallBytes) else {
            hold(size, in: pool())
            return true
        }
        return grow(to: size, in: pool(), for: owner())
    }

    /// Changes the size whatever the limit, for memory that was admitted otherwise or cannot be refused.
    @inlinable public mutating func hold(_ size: Int, in pool: @autoclosure () -> BufferPool) {
        let counted: Int = size > BufferPool.smallBytes ? size : 0
        if counted != bytes { force(to: counted, in: pool()) }
    }

    /// Gives up this copy.
    @inlinable public mutating func release() { if grant != nil { self = Reservation() } }

    @usableFromInline mutating func grow(to size: Int, in pool: BufferPool, for owner: Int?) -> Bool {
        let grant: Grant = findGrant(in: pool, for: owner)
        guard grant.pool.resize(&grant.claim, to: size) else { return false }
        bytes = size
        return true
    }

    @usableFromInline mutating func force(to size: Int, in pool: BufferPool) {
        let grant: Grant = findGrant(in: pool, for: nil)
        grant.pool.force(&grant.claim, to: size)
        bytes = size
    }

    private mutating func findGrant(in pool: BufferPool, for owner: Int?) -> Grant {
        if let grant, bytes > 0 || grant.pool === pool && grant.claim.owner == owner { return grant }
        let created: Grant = Grant(pool, owner: owner)
        grant = created
        return created
    }
}

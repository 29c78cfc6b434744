import Synchronization

/// One part of a ``BufferBudget``. Only a ``Reservation`` takes memory from it.
public final class BufferPool: Sendable {
    /// A buffer up to this size needs no reservation, because the number of connections bounds them all.
    @inlinable public static var smallBytes: Int { 4 << 10 }
    /// An owner may hold this many times what it leaves free. Buffers of moderate size get the larger
    /// factor, so that they fit beside their owner's large ones.
    private static let ownerFactor: (large: Int, moderate: Int) = (3, 15)
    private static let maxModerateBytes: Int = 64 << 10

    /// What the pool knows about one reservation.
    struct Claim {
        var bytes: Int = 0
        /// The part of ``bytes`` beyond half of the limit.
        var excess: Int = 0
        let owner: Int?
    }

    private struct Shares {
        var byOwner: [Int: Int] = [:]
        var excess: Int = 0
    }

    private let usedBytes: Atomic<Int> = Atomic(0)
    private let limitBytes: Atomic<Int> = Atomic(.max)
    private let ceilingBytes: Atomic<Int> = Atomic(0)
    private let denials: Atomic<Int> = Atomic(0)
    private let shares: Mutex<Shares> = Mutex(Shares())

    /// Creates a pool without a limit.
    public init() {}

    /// The bytes of all reservations.
    public var used: Int { usedBytes.load(ordering: .relaxed) }

    /// The bytes that reservations may take together.
    public var limit: Int {
        get { limitBytes.load(ordering: .relaxed) }
        set { limitBytes.store(newValue, ordering: .relaxed) }
    }

    /// The size of the largest reservation. One at a time may take over half of the ``limit``, and does not
    /// count against the others for more than that.
    public var ceiling: Int {
        get { max(limit, ceilingBytes.load(ordering: .relaxed)) }
        set { ceilingBytes.store(newValue, ordering: .relaxed) }
    }

    /// Whether there is memory for buffers that could wait. The last quarter is for those that cannot.
    public var hasSpare: Bool { used < limit / 4 * 3 }
    /// Whether the limit is reached.
    public var isFull: Bool { used >= limit }
    /// Whether buffers that cannot be refused one by one have exceeded the limit by a quarter.
    public var isOverdrawn: Bool { used - limit > limit / 4 }

    /// How many reservations have been denied.
    var denialCount: Int { denials.load(ordering: .relaxed) }

    /// Changes a claim if the new size fits.
    func resize(_ claim: inout Claim, to bytes: Int) -> Bool {
        shares.withLock { shares in
            let limit: Int = self.limit
            let counted: Int = min(bytes, limit / 2)
            let otherExcess: Int = shares.excess - claim.excess
            let others: Int = used - claim.bytes - otherExcess
            let held: Int = min(
                others, claim.owner.flatMap { shares.byOwner[$0] }.map { $0 - claim.bytes } ?? 0)
            let factor: Int =
                bytes > Self.maxModerateBytes ? Self.ownerFactor.large : Self.ownerFactor.moderate
            guard (held + counted) / factor <= limit - others - counted,
                bytes == counted || otherExcess == 0 && bytes <= ceiling
            else {
                denials.add(1, ordering: .relaxed)
                return false
            }
            change(&claim, to: bytes, excess: bytes - counted, in: &shares)
            return true
        }
    }

    /// Changes a claim whatever the limit.
    func force(_ claim: inout Claim, to bytes: Int) {
        guard claim.owner != nil || claim.excess > 0 else {
            usedBytes.add(bytes - claim.bytes, ordering: .relaxed)
            claim.bytes = bytes
            return
        }
        let excess: Int = max(0, claim.excess - max(0, claim.bytes - bytes))
        shares.withLock { change(&claim, to: bytes, excess: excess, in: &$0) }
    }

    private func change(_ claim: inout Claim, to bytes: Int, excess: Int, in shares: inout Shares) {
        if let owner = claim.owner {
            let held: Int = shares.byOwner[owner, default: 0] + bytes - claim.bytes
            shares.byOwner[owner] = held == 0 ? nil : held
        }
        shares.excess += excess - claim.excess
        usedBytes.add(bytes - claim.bytes, ordering: .relaxed)
        claim.bytes = bytes
        claim.excess = excess
    }
}

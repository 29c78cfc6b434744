import Synchronization

/// A total to which several threads add.
public final class SharedCounter: Sendable {
    private let total: Atomic<Int> = Atomic(0)

    /// Creates a counter at zero.
    public init() {}

    /// The current total.
    public var value: Int { total.load(ordering: .relaxed) }

    /// Adds an amount, which may be negative.
    public func add(_ amount: Int) { if amount != 0 { total.add(amount, ordering: .relaxed) } }
}

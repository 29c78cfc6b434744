/// Inspects a run after each step, and can end it with a violation. An observer keeps its own state, so it
/// can know more than any node.
public protocol Observer: AnyObject {
    /// Called after each step. The simulation does not advance until this returns.
    func observe(_ step: borrowing Step, in simulation: Simulation) throws(Violation)
    /// Called when the run has ended without a violation.
    func end(_ simulation: Simulation) throws(Violation)
}

extension Observer {
    /// Does nothing by default.
    public func end(_ simulation: Simulation) throws(Violation) {}
}

/// A violation of an invariant.
public struct Violation: Error, Sendable, Equatable, CustomStringConvertible {
    /// A short, stable identifier of the invariant.
    public let invariant: String
    /// What went wrong, and where.
    public let details: String

    /// Creates a violation.
    public init(invariant: String, details: String) {
        self.invariant = invariant
        self.details = details
    }

    /// The invariant and the details on one line.
    public var description: String { "\(invariant): \(details)" }
}

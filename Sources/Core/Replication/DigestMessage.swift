public import Primitives

/// One comparison of the replicas' states. Later rounds sort after earlier ones.
public struct DigestRound: Sendable, Comparable {
    /// The term of the leader that runs the round.
    public var term: Term
    /// The round's number within that term.
    public var number: UInt64
    /// The log index at which every replica hashes its state.
    public var index: LogIndex

    /// Creates a round.
    public init(term: Term, number: UInt64, index: LogIndex) {
        (self.term, self.number, self.index) = (term, number, index)
    }

    /// Sorts before every real round.
    public static let zero = DigestRound(term: .zero, number: 0, index: .zero)

    /// Orders rounds by when they began.
    public static func < (a: DigestRound, b: DigestRound) -> Bool {
        (a.term, a.number, a.index) < (b.term, b.number, b.index)
    }
}

/// One replica's report in a round of comparing the replicas' state hashes.
public struct DigestReport: Sendable, Equatable {
    /// A replica's progress in hashing its state for a comparison round.
    public enum Status: Sendable, Equatable {
        /// The replica has not responded.
        case unreachable
        /// The replica has applied the log only up to this index.
        case behind(LogIndex)
        /// The replica is hashing a copy of its state.
        case hashing
        /// The replica had already applied entries past the round's index when it learned of the round.
        case missed
        /// The replica dropped the copy of its state that it was hashing, because it needed the memory.
        case aborted
        /// The digest of the replica's state at the round's index.
        case digest(UInt64)
    }

    /// The replica.
    public var node: NodeID
    /// The replica's progress.
    public var status: Status
    /// Whether the replica is already out of service. If so, its digest is shown but not counted.
    public var isOutOfService: Bool

    /// Creates a report.
    public init(node: NodeID, status: Status, isOutOfService: Bool = false) {
        (self.node, self.status, self.isOutOfService) = (node, status, isOutOfService)
    }

    /// The digest, if there is one.
    public var digest: UInt64? { if case .digest(let value) = status { value } else { nil } }
    /// The state hash, or nil if there is none or the replica is out of service and so excluded from the
    /// comparison.
    public var countedDigest: UInt64? { isOutOfService ? nil : digest }
}

/// The result of one round of comparing the replicas' state hashes.
public struct DigestComparison: Sendable, Equatable {
    /// The round.
    public var round: DigestRound
    /// One report per member, in ascending order of ID.
    public var reports: [DigestReport]
    /// The digest that a majority has; nil if there is none.
    public var majority: UInt64?

    /// Creates a result.
    public init(round: DigestRound, reports: [DigestReport], majority: UInt64?) {
        (self.round, self.reports, self.majority) = (round, reports, majority)
    }

    /// Whether replicas that were in service have different digests.
    public var hasMismatch: Bool { Set(reports.compactMap(\.countedDigest)).count > 1 }

    /// The replicas whose digest differs from the majority's; none if there is no majority.
    public var minority: [NodeID] {
        guard let majority else { return [] }
        return reports.filter { $0.digest != nil && $0.digest != majority }.map(\.node)
    }
}

/// The messages with which replicas compare their states. They may be lost, repeated and reordered.
public enum DigestMessage: Sendable, Equatable {
    /// Asks the leader to run a comparison round later than this one.
    case request(after: DigestRound)
    /// Tells a replica to hash its state at the round's log index and report the result. The leader repeats
    /// it until the round ends.
    case poll(DigestRound)
    /// A replica's report to the leader, sent in response to a poll and when its state hash is ready.
    case report(DigestRound, DigestReport)
    /// The comparison's result, which the leader sends when the round ends.
    case result(DigestComparison)
}

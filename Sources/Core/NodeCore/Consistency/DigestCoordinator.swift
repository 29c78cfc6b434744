import Consensus
import Primitives
import Replication

/// The leader's side of the consistency check: schedules rounds, collects the replicas' digests and computes
/// the result.
struct DigestCoordinator: Sendable {
    /// The interval at which replicas are polled for their digest.
    static let pollInterval = Instant.TimeAmount.milliseconds(500)
    /// How long a replica may be silent before the round ends without it.
    static let responseTimeout = Instant.TimeAmount.seconds(3)
    /// How long a replica may take to reach the round's index.
    static let catchUpTimeout = Instant.TimeAmount.seconds(10)
    /// How long a replica may hash.
    static let hashTimeout = Instant.TimeAmount.seconds(3_600)
    /// The longest time between two rounds, however large the state is.
    static let maxInterval = Instant.TimeAmount.seconds(900)
    /// The minimum time between the end of a round and a requested round.
    static let requestDelay = Instant.TimeAmount.milliseconds(100)
    /// The maximum number of restarts of a round because a replica missed its index.
    static let maxRestarts = 3

    /// The leader's next action.
    enum Action: Equatable {
        case poll(DigestRound, [NodeID])
        case publish(DigestComparison)
    }

    private struct Running {
        let round: DigestRound
        let configuration: Configuration
        let began: Instant
        var reports: [(report: DigestReport, heard: Instant)]
        var nextPoll: Instant
    }

    let term: Term
    private let minInterval: Instant.TimeAmount
    private var running: Running?
    private var count: UInt64 = 0
    private var restarts = 0
    /// A new leader compares immediately, because it may soon send snapshots of its state.
    private var isRequested = true
    private var endedAt: Instant
    /// The index of the last round, if it was conclusive.
    private var settledIndex: LogIndex?
    /// The approximate number of bytes that a round must hash.
    var stateBytes = 0

    init(term: Term, minInterval: Instant.TimeAmount, at now: Instant) {
        (self.term, self.minInterval, endedAt) = (term, minInterval, now)
    }

    /// The time between scheduled rounds. It grows with the state, so that their average cost does not.
    func interval(isIdle: Bool) -> Instant.TimeAmount {
        let forSize = Instant.TimeAmount.milliseconds(stateBytes / 500)
        return min(max(isIdle ? minInterval * 2 : minInterval, forSize), Self.maxInterval)
    }

    /// When `advance` has to be called next.
    func deadline(at now: Instant) -> Instant {
        if let running { return running.nextPoll }
        if isRequested { return endedAt + Self.requestDelay }
        // Once the shorter interval has passed, the next round starts when the log grows, so check for that
        // periodically.
        let due = endedAt + interval(isIdle: false)
        return due > now ? due : now + minInterval
    }

    /// Records a replica's request for a round later than `round`.
    mutating func request(after round: DigestRound) {
        if running.map({ $0.round <= round }) ?? true { isRequested = true }
    }

    /// Records a replica's report.
    mutating func receive(_ report: DigestReport, in round: DigestRound, at now: Instant) {
        guard running?.round == round,
            let position = running?.reports.firstIndex(where: { $0.report.node == report.node }),
            // A late response to an earlier poll must not replace the digest.
            running?.reports[position].report.digest == nil
        else { return }
        running?.reports[position] = (report, now)
    }

    /// Begins, continues or ends a round.
    mutating func advance(at now: Instant, lastIndex: LogIndex, configuration: Configuration) -> Action? {
        guard let current = running else {
            let isIdle = settledIndex == lastIndex
            guard now >= endedAt + (isRequested ? Self.requestDelay : interval(isIdle: isIdle)) else {
                return nil
            }
            (isRequested, restarts) = (false, 0)
            return begin(at: now, lastIndex, configuration)
        }
        if restarts < Self.maxRestarts, current.reports.contains(where: { $0.report.status == .missed }) {
            restarts += 1
            return begin(at: now, lastIndex, configuration)
        }
        let awaited = current.reports.filter {
            isAwaited($0.report, lastContact: $0.heard, current.began, now)
        }
        guard !awaited.isEmpty else { return .publish(end(current, at: now)) }
        guard now >= current.nextPoll else { return nil }
        running?.nextPoll = now + Self.pollInterval
        return .poll(current.round, awaited.map(\.report.node))
    }

    /// Starts a round at the leader's last log index. No replica can have applied entries beyond that index,
    /// and the poll is sent before any later entries.
    private mutating func begin(
        at now: Instant, _ lastIndex: LogIndex, _ configuration: Configuration
    ) -> Action {
        count += 1
        let round = DigestRound(term: term, number: count, index: lastIndex)
        running = Running(
            round: round, configuration: configuration, began: now,
            reports: configuration.members.map { (DigestReport(node: $0, status: .unreachable), now) },
            nextPoll: now + Self.pollInterval)
        return .poll(round, configuration.members)
    }

    private func isAwaited(_ report: DigestReport, lastContact: Instant, _ began: Instant, _ now: Instant)
        -> Bool
    {
        guard now - lastContact < Self.responseTimeout else { return false }
        return switch report.status {
        case .unreachable: true
        case .behind: now - began < Self.catchUpTimeout
        case .hashing: now - began < Self.hashTimeout
        case .missed, .aborted, .digest: false
        }
    }

    private mutating func end(_ current: Running, at now: Instant) -> DigestComparison {
        let reports = current.reports.map { report, lastContact in
            var report = report
            switch report.status {
            case .behind, .hashing:
                if now - lastContact >= Self.responseTimeout { report.status = .unreachable }
            case .unreachable, .missed, .aborted, .digest: break
            }
            return report
        }
        let comparison = DigestComparison(
            round: current.round, reports: reports,
            majority: Self.majority(of: reports, in: current.configuration))
        // An unreachable replica does not need an early round: it requests one when it restarts.
        let isSettled =
            !comparison.hasMismatch && reports.allSatisfy { $0.digest != nil || $0.status == .unreachable }
        (running, endedAt, settledIndex) = (nil, now, isSettled ? current.round.index : nil)
        return comparison
    }

    /// Returns the majority digest: one reported by a quorum of the voters and by more than half of all
    /// replicas that reported a digest. The second condition keeps a sole voter from overruling its learner.
    static func majority(of reports: [DigestReport], in configuration: Configuration) -> UInt64? {
        let digests = reports.compactMap(\.countedDigest)
        return digests.first { digest in
            let holders = reports.filter { $0.countedDigest == digest }.map(\.node)
            return holders.count * 2 > digests.count && configuration.quorum.isReached(by: holders.contains)
        }
    }
}

import Consensus
import Primitives

/// The leader's side of the replica consistency check. In each round it collects every replica's state hash
/// (digest) at one log index, and compares them.
struct DigestCoordinator: Sendable {
    /// The interval at which replicas are polled for their digest.
    static let pollInterval = Instant.TimeAmount.milliseconds(500)
    /// How long a replica may be silent before the round ends without it.
    static let responseTimeout = Instant.TimeAmount.seconds(3)
    /// How long a replica may take to apply the log up to the index at which states are compared.
    static let catchUpTimeout = Instant.TimeAmount.seconds(10)
    /// How long a replica may take to hash its state.
    static let hashTimeout = Instant.TimeAmount.seconds(3_600)
    /// The longest time between two rounds, however large the state is.
    static let maxInterval = Instant.TimeAmount.seconds(900)
    /// The minimum delay between the end of a comparison round and the start of one that a replica requested.
    static let requestDelay = Instant.TimeAmount.milliseconds(100)
    /// The maximum number of times that a comparison round is restarted because a replica had already applied
    /// entries beyond the round's log index.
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
    /// Whether a comparison round was requested. Initially true, so that a new leader verifies its state
    /// right away, because it may soon send snapshots of that state.
    private var isRequested = true
    private var endedAt: Instant
    /// The log index at which the last round compared the replicas' states, if that round was conclusive.
    private var settledIndex: LogIndex?
    /// The approximate number of bytes that a round must hash.
    var stateBytes = 0

    init(term: Term, minInterval: Instant.TimeAmount, at now: Instant) {
        (self.term, self.minInterval, endedAt) = (term, minInterval, now)
    }

    /// Returns the time between scheduled comparison rounds. It grows with the state's size, to keep the
    /// average cost of hashing constant.
    func interval(isIdle: Bool) -> Instant.TimeAmount {
        let forSize = Instant.TimeAmount.milliseconds(stateBytes / 500)
        return min(max(isIdle ? minInterval * 2 : minInterval, forSize), Self.maxInterval)
    }

    /// When `advance` has to be called next.
    func deadline(at now: Instant) -> Instant {
        if let running { return running.nextPoll }
        if isRequested { return endedAt + Self.requestDelay }
        // An idle cluster waits longer between rounds. Once the non-idle interval has passed, poll
        // periodically, so that a round starts if the log has grown.
        let due = endedAt + interval(isIdle: false)
        return due > now ? due : now + minInterval
    }

    /// Records a replica's request for a state comparison later than `round`.
    mutating func request(after round: DigestRound) {
        if running.map({ $0.round <= round }) ?? true { isRequested = true }
    }

    /// Records a replica's report.
    mutating func receive(_ report: DigestReport, in round: DigestRound, at now: Instant) {
        guard running?.round == round,
            let position = running?.reports.firstIndex(where: { $0.report.node == report.node }),
            // Keep a digest that has already arrived: a delayed response to an earlier poll must not
            // overwrite it.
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

    /// Starts a comparison round at the leader's last log index. No replica can be past that index yet, and
    /// the request to hash is sent before any later entries.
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
        // An unreachable replica does not make the round inconclusive, because that replica requests a new
        // round when it restarts.
        let isSettled =
            !comparison.hasMismatch && reports.allSatisfy { $0.digest != nil || $0.status == .unreachable }
        (running, endedAt, settledIndex) = (nil, now, isSettled ? current.round.index : nil)
        return comparison
    }

    /// Returns the majority digest: one reported by a quorum of the voters and by more than half of all
    /// replicas that reported a digest. With one voter and one learner, the second condition keeps the voter
    /// from deciding alone.
    static func majority(of reports: [DigestReport], in configuration: Configuration) -> UInt64? {
        let digests = reports.compactMap(\.countedDigest)
        return digests.first { digest in
            let holders = reports.filter { $0.countedDigest == digest }.map(\.node)
            return holders.count * 2 > digests.count && configuration.quorum.isReached(by: holders.contains)
        }
    }
}

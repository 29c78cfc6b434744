import Primitives
import Storage

/// Decides after a succession when the old site can write no more, from its markers and its records.
struct OldSiteWatch {
    enum Verdict: Equatable {
        /// All of its nodes have copied their last writes.
        case stopped
        /// Those that have not are silent.
        case lost
        /// Why acknowledged writes may be missing.
        case unsafe(String)
    }

    /// How late an old site's marker or reaction may be.
    private static let tolerance: Instant.TimeAmount = .milliseconds(1_500)
    /// How long an old site may take to drain and to copy its last writes.
    private static let stopTimeout: Instant.TimeAmount = .seconds(25)

    let identity: HistoryID
    private let interval: Instant.TimeAmount
    /// By then, a running node has seen the succession.
    private let reaction: Instant

    /// `interval` is that of the old site's markers. It looks for a succession more often only once it has
    /// seen a standby.
    init(of identity: HistoryID, interval: Instant.TimeAmount, announcedAt: Instant?, at now: Instant) {
        self.identity = identity
        self.interval = interval
        let slow: Instant.TimeAmount = Succession.pollInterval(for: interval, hasStandby: false)
        let quick: Instant.TimeAmount = Succession.pollInterval(for: interval, hasStandby: true)
        reaction = min(now + slow, max(now, (announcedAt ?? now) + slow) + quick) + Self.tolerance
    }

    /// Returns nil while it is too early to tell.
    func verdict(
        on members: [String], from records: Set<SiteRecord>, lastSignOfLife: Instant, at now: Instant
    )
        -> Verdict?
    {
        let remaining: [String] = members.filter { !records.contains(.stopped(identity, node: $0)) }
        let stopping: [String] = remaining.filter { records.contains(.stopping(identity, node: $0)) }
        guard !remaining.isEmpty else { return .stopped }
        guard stopping.isEmpty else {
            guard now > reaction + Self.stopTimeout else { return nil }
            return .unsafe("the old site's \(stopping.joined(separator: ", ")) did not copy the last writes")
        }
        if now - lastSignOfLife > interval + Self.tolerance, remaining == members { return .lost }
        guard now > reaction else { return nil }
        if remaining != members || lastSignOfLife + Self.tolerance <= reaction { return .lost }
        guard now > reaction + Self.stopTimeout else { return nil }
        return .unsafe("the old site still writes backups, but does not stop: stop it by hand")
    }
}

import NodeServices
import NodeSettings
import Primitives
import Store

/// Renews the leases of the participants whose inboxes have a reader at this node.
final class ParticipantRenewer: EnvironmentAccess {
    private static let minInterval: Instant.TimeAmount = .seconds(1)

    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let waiters: Waiters
    private let streams: Streams
    private let submitter: CommandSubmitter
    /// When each recent reader's lease was renewed, and when a reader that waits needs the next renewal.
    private var renewals: [RowKey: (last: Instant, next: Instant)] = [:]
    private(set) var deadline: Instant = .never

    init(core: ReplicaCore, submitter: CommandSubmitter, waiters: Waiters, streams: Streams) {
        environment = core.environment
        self.core = core
        self.submitter = submitter
        self.waiters = waiters
        self.streams = streams
    }

    func noteReader(of name: String) {
        if let known = renewals[.inbox(name)], now < min(known.last + Self.minInterval, known.next) { return }
        guard let participant = core.keyspace.participant(name),
            let lease = core.keyspace.lease(participant.lease)
        else {
            return renewals[.inbox(name)] = nil
        }
        let period: Instant.TimeAmount = .milliseconds(Int(min(lease.settings.timeToLive / 4, 60_000)))
        renewals[.inbox(name)] = (now, now + period)
        deadline = min(deadline, now + period)
        submitter.submitInternal(RenewLease(id: lease.id, timeToLive: nil), deadline: now + period) { _ in }
        // A home that was removed cannot report that its messages are gone.
        guard core.keyspace.inbox(name)?.linkProcess ?? 0 != 0,
            memberList.member(named: participant.home) == nil
        else { return }
        submitter.submitInternal(
            ReportLinkMessages { ($0.inbox, $0.home) = (name, participant.home) }, deadline: now + period
        ) { _ in }
    }

    func renewWaiting() {
        guard deadline <= now else { return }
        for name in renewals.filter({ $0.value.next <= now }).keys.compactMap(\.inboxName).sorted() {
            renewals[.inbox(name)] = nil
            if waiters.has(.inbox(name)) || streams.has(.inbox(name)) || streams.has(.topic(.inbox(name))) {
                noteReader(of: name)
            }
        }
        // Nearby renewals share a turn, so that the scan stays rare.
        deadline = renewals.values.map(\.next).min().map { max($0, now + .milliseconds(100)) } ?? .never
    }
}

import NodeServices
import Primitives
import Store

/// Renews the leases of the participants whose inboxes have a reader at this node.
final class ParticipantRenewer: LoopComponent {
    private static let minInterval: Instant.TimeAmount = .seconds(1)

    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let waiters: Waiters
    private let streams: Streams
    private let submitter: CommandSubmitter
    /// When each recent reader's lease was renewed, and when a reader that waits needs the next renewal.
    private var renewals: [String: (last: Instant, next: Instant)] = [:]
    private var deadline: Instant = .never

    init(services: RequestServices) {
        (environment, core, submitter) = (services.environment, services.core, services.submitter)
        (waiters, streams) = (services.waiters, services.streams)
    }

    func register(with scheduler: TurnScheduler) {
        scheduler.addDeadline { [self] in deadline }
        scheduler.on(.timers) { [self] in if deadline <= now { renewWaiting() } }
    }

    func noteReader(of name: String) {
        if let known = renewals[name], now < min(known.last + Self.minInterval, known.next) { return }
        guard let lease = core.keyspace.participant(name).flatMap({ core.keyspace.lease($0.lease) }) else {
            return renewals[name] = nil
        }
        let period: Instant.TimeAmount = .milliseconds(Int(min(lease.settings.timeToLive / 4, 60_000)))
        renewals[name] = (now, now + period)
        deadline = min(deadline, now + period)
        submitter.submitInternal(RenewLease(id: lease.id, timeToLive: nil), deadline: now + period) { _ in }
    }

    private func renewWaiting() {
        for name in renewals.filter({ $0.value.next <= now }).keys.sorted() {
            renewals[name] = nil
            if waiters.has(.inbox(name)) || streams.has(.inbox(name)) || streams.has(.topic(.inbox(name))) {
                noteReader(of: name)
            }
        }
        // Nearby renewals share a turn, so that the scan stays rare.
        deadline = renewals.values.map(\.next).min().map { max($0, now + .milliseconds(100)) } ?? .never
    }
}

import NodeServices
import Primitives
import ReplicaRuntime

/// Wakes the requests that wait for an inbox, an event or the delivery of a message.
final class InboxNotifier: LoopComponent {
    let environment: NodeEnvironment
    private let streams: Streams
    private let waiters: Waiters
    private let inboxes: Inboxes
    private let outbox: Outbox
    private let clocks: ClockService
    private let datagrams: DatagramTransport

    init(services: RequestServices) {
        environment = services.environment
        streams = services.streams
        waiters = services.waiters
        inboxes = services.inboxes
        outbox = services.outbox
        clocks = services.clocks
        datagrams = services.datagrams
    }

    func register(with scheduler: TurnScheduler) {
        scheduler.addDeadline { [self] in inboxes.hasChanges ? .zero : .never }
        scheduler.on(.afterEffects) { [self] in
            for (origin, stamp) in datagrams.events.takeArrived() { clocks.observe(stamp, from: origin) }
            if datagrams.events.takeHasNewEvents() { streams.wake(.events) }
            wakeDeliveryWaiters()
            wakeInboxReaders()
        }
    }

    private func wakeDeliveryWaiters() {
        guard !outbox.changed.isEmpty else { return }
        for id in outbox.changed { waiters.wake(.delivery(id)) }
        outbox.changed = []
    }

    /// Wakes the streams and long polls of the inboxes that have changed.
    private func wakeInboxReaders() {
        guard inboxes.hasChanges else { return }
        for name in inboxes.takeChanged() {
            streams.wake(.inbox(name))
            waiters.wake(.inbox(name))
            waiters.wake(.inbox("node:" + name))
        }
    }
}

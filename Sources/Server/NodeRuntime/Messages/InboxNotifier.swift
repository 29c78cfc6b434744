import API
import Consensus
import NodeCore
import Primitives
import Store

/// Wakes the requests that wait for an inbox or for the delivery of a message.
final class InboxNotifier: EnvironmentAccess {
    let environment: NodeEnvironment
    private let streams: Streams
    private let waiters: Waiters
    private let inboxes: Inboxes
    private let outbox: Outbox

    init(environment: NodeEnvironment, streams: Streams, waiters: Waiters, inboxes: Inboxes, outbox: Outbox) {
        self.environment = environment
        self.streams = streams
        self.waiters = waiters
        self.inboxes = inboxes
        self.outbox = outbox
    }

    func wakeDeliveryWaiters() {
        guard !outbox.changed.isEmpty else { return }
        for id in outbox.changed { waiters.wake(.delivery(id)) }
        outbox.changed = []
    }

    /// Wakes the streams and long polls of the inboxes that have changed.
    func wakeInboxReaders() {
        guard inboxes.hasChanges else { return }
        for name in inboxes.takeChanged() {
            streams.wake(.inbox(name))
            waiters.wake(.inbox(name))
            waiters.wake(.inbox("node:" + name))
        }
    }
}

package import API
package import Messaging
package import Primitives
import Synchronization
import Transport

/// What every replica may read of the state that the main event loop owns.
package protocol ProcessView: AnyObject {
    var gossip: GossipState { get }
    var inboxUsage: InboxUsage { get }
    var messageCounters: MessageCounters { get }
    var auditRecordCount: UInt64 { get }
    /// Nil unless fault injection is enabled.
    var faults: FaultTable? { get }
}

extension ProcessView {
    /// Whether an injected fault blocks a request between two nodes, or its response.
    package func isPartitioned(_ first: NodeID, from second: NodeID, at now: Instant) -> Bool {
        guard let faults else { return false }
        return faults.isBlocked(first, second, at: now) || faults.isBlocked(second, first, at: now)
    }
}

package struct InboxUsage: Sendable {
    /// The messages in the node's own inbox.
    package let depth: Int
    package let bytes: Int
    package let capacity: Int
}

package struct MessageCounters: Sendable {
    package let links: [LinkCounters]
    package let broadcasts: BroadcastCounters
    package let events: EventCounters
    package let sent: [MessageDelivery: [MessageRecord.State: UInt64]]
}

/// The ``ProcessView`` of the other event loops: the copy that the main one has published last.
package final class PublishedProcessView: ProcessView, Sendable {
    final class Copy: Sendable {
        let gossip: GossipState
        let inboxUsage: InboxUsage
        let messageCounters: MessageCounters
        let auditRecordCount: UInt64
        let faults: FaultTable?
        let server: HTTPServer.Counters
        let openConnections: Int
        let maxConnections: Int

        init(of shared: SharedServices) {
            gossip = shared.node.gossip
            inboxUsage = shared.node.inboxUsage
            messageCounters = shared.node.messageCounters
            auditRecordCount = shared.node.auditRecordCount
            faults = shared.node.faults
            server = shared.transport.counters
            openConnections = shared.transport.openConnections
            maxConnections = shared.transport.maxConnections
        }
    }

    private let latest: Mutex<Copy>

    package init(of shared: SharedServices) { latest = Mutex(Copy(of: shared)) }

    package func update(from shared: SharedServices) {
        let copy: Copy = Copy(of: shared)
        latest.withLock { $0 = copy }
    }

    var copy: Copy { latest.withLock { $0 } }

    package var gossip: GossipState { copy.gossip }
    package var inboxUsage: InboxUsage { copy.inboxUsage }
    package var messageCounters: MessageCounters { copy.messageCounters }
    package var auditRecordCount: UInt64 { copy.auditRecordCount }
    package var faults: FaultTable? { copy.faults }
}

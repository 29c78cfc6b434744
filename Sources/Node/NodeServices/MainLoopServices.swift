package import Messaging
package import NodeSettings
package import Platform

/// What exists once in a process, and only the main event loop uses.
package final class MainLoopServices {
    package let datagrams: DatagramTransport
    package let inboxes: LinkInboxes
    /// The delivery records of the messages that this node sent.
    package let outbox: Outbox = Outbox()
    package let auditTrail: AuditTrail
    package let passwords: PasswordCache = PasswordCache()
    /// The injected faults; nil unless fault injection is enabled.
    package let faultControl: FaultControl?
    let processID: UInt64
    private let nodeName: String

    package init(
        _ configuration: NodeConfiguration, memberList: MemberList, socket: consuming UDPSocket,
        hasAuditFile: Bool
    ) {
        processID = ProcessNumber.next(in: configuration.dataDirectory)
        datagrams = DatagramTransport(socket: socket, memberList: memberList, processID: processID)
        inboxes = LinkInboxes(capacity: configuration.memory.share(of: LinkInboxes.byteLimit))
        auditTrail = AuditTrail(process: processID, hasFile: hasAuditFile)
        faultControl = configuration.enablesFaults ? FaultControl() : nil
        nodeName = configuration.name
    }
}

extension MainLoopServices: ProcessView {
    package var gossip: GossipState { datagrams.state }
    package var auditRecordCount: UInt64 { auditTrail.lastPosition }
    package var faults: FaultTable? { faultControl?.table }

    package var inboxUsage: InboxUsage {
        InboxUsage(
            depth: inboxes[nodeName].messages.count, bytes: inboxes.byteCount, capacity: inboxes.capacity)
    }

    package var messageCounters: MessageCounters {
        MessageCounters(
            links: datagrams.links.links.values.map(\.counters),
            broadcasts: datagrams.links.broadcast.counters,
            events: datagrams.events.events.counters, sent: outbox.counters)
    }
}

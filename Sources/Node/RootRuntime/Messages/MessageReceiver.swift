import Clocks
import Links
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Replication
import Store

/// Puts incoming messages into the local inboxes, and sends receipts to their senders.
final class MessageReceiver: LoopComponent {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let waiters: Waiters
    private let inboxes: Inboxes
    private let outbox: Outbox
    private let datagrams: DatagramTransport
    private let tracer: RequestTracer
    private let clocks: ClockService
    private let directory: ParticipantDirectory
    private let snapshotRecorder: GlobalSnapshotRecorder

    init(services: RequestServices, directory: ParticipantDirectory, snapshotRecorder: GlobalSnapshotRecorder)
    {
        environment = services.environment
        core = services.core
        waiters = services.waiters
        inboxes = services.inboxes
        outbox = services.outbox
        datagrams = services.datagrams
        tracer = services.tracer
        clocks = services.clocks
        self.directory = directory
        self.snapshotRecorder = snapshotRecorder
    }

    func register(with scheduler: TurnScheduler) {
        scheduler.on(.timers) { [self] in
            for message in datagrams.links.takeDeliveredBroadcasts() {
                receive(message.bytes, from: message.id.origin)
            }
            receiveFromLinks()
        }
    }

    /// Adds a received message to a local inbox. If it is rejected, the sending node is notified.
    func deliver(
        _ message: InboxMessage, _ stamp: Stamp = Stamp(), from origin: NodeID? = nil, mayRepeat: Bool = false
    ) {
        let message = tracer.logDelivery(of: message)
        let name = message.recipient.isEmpty ? configuration.name : message.recipient
        let verdict: Inboxes.Outcome
        if directory.home(of: name) != memberList.localID {
            verdict = .absent
        } else if inboxes.put(message, into: name, stamp, from: origin, mayRepeat: mayRepeat, at: wall) {
            waiters.needsRecheck = true
            return
        } else {
            verdict = .full
        }
        if let origin { sendReceipt(origin, Receipt(verdict: verdict, inbox: name, ids: [message.id])) }
    }

    /// Adds an atomic broadcast to this node's inbox.
    func deliver(_ announcement: Announcement, id: RequestID) {
        let context: LoggedContext = LoggedContext(announcement.context)
        let message: InboxMessage = InboxMessage(
            sender: announcement.sender, recipient: "", channel: announcement.channel, id: id,
            body: announcement.body)
        observeSender(context, sentAt: context.stamp.hybrid?.wall ?? wall)
        datagrams.links.recordForSnapshots(message, context, to: configuration.name)
        deliver(message, context.stamp)
    }

    /// Merges the sender's clocks before a message from the Raft log is delivered. If the message was sent
    /// after its sender recorded a global snapshot, this node first records its own state for that snapshot.
    func observeSender(_ context: LoggedContext, sentAt: WallTime) {
        let age: Instant.TimeAmount = .milliseconds(Int(wall.milliseconds - sentAt.milliseconds))
        if age < datagrams.links.snapshots.options.timeout {
            datagrams.links.observe(context.marker, at: now)
            snapshotRecorder.recordPending()
        }
        // The error for a clock that is too far ahead is ignored here. It is reported when that clock's
        // timestamps arrive over a link.
        try? clocks.observe(context.stamp)
    }

    private func sendReceipt(_ peer: NodeID, _ receipt: Receipt) {
        for bytes in receipt.encoded(maxBytes: Link.maxMessageBytes) {
            datagrams.links.acknowledge(bytes, to: peer, at: now)
        }
    }

    /// Reports the outcome of these messages to their senders.
    func settle(_ messages: [Inbox.Message], in name: String, _ verdict: Inboxes.Outcome) {
        inboxes.forget(messages.map(\.content.id), of: name)
        var receipts: [NodeID: [RequestID]] = [:]
        for message in messages {
            if let origin = message.origin {
                receipts[origin, default: []].append(message.content.id)
            } else {
                _ = outbox.recordReceipt(
                    message.content.id, verdict, in: name, of: memberList.localID, at: wall)
            }
        }
        for (peer, ids) in receipts { sendReceipt(peer, Receipt(verdict: verdict, inbox: name, ids: ids)) }
    }

    /// Handles the link layer's events: received messages and the outcomes of sent ones.
    private func receiveFromLinks() {
        for event in datagrams.links.takeEvents() {
            switch event {
            case .message(let bytes, let peer, let mayRepeat):
                receive(bytes, from: peer, mayRepeat: mayRepeat)
            case .process(let process, let peer):
                datagrams.links.recordProcess(process, of: peer)
                snapshotRecorder.recordPending()
            case .globalSnapshot(let bytes, let peer):
                datagrams.links.receive(snapshotMessage: bytes, from: peer, at: now)
                snapshotRecorder.recordPending()
            case .retransmitted(let number, let attempts, let peer):
                outbox.recordRetransmission(number, attempts: attempts, to: peer)
            case .ended(let number, let outcome, let peer): outbox.end(number, outcome, to: peer, at: wall)
            case .receipt(let bytes, let peer):
                guard let receipt = Receipt(bytes) else { break }
                for id in receipt.ids {
                    let numbers = outbox.recordReceipt(
                        id, receipt.verdict, in: receipt.inbox, of: peer, at: wall)
                    for number in numbers { datagrams.links.stop(number, to: peer) }
                }
            }
        }
    }

    /// Adds a message received over a link to its inbox, and merges the sender's clocks.
    private func receive(_ bytes: [UInt8], from peer: NodeID, mayRepeat: Bool = false) {
        guard let stampedMessage = StampedMessage(bytes) else { return }
        let inbox =
            stampedMessage.message.recipient.isEmpty ? configuration.name : stampedMessage.message.recipient
        datagrams.links.recordForSnapshots(stampedMessage, to: inbox, from: peer, at: now)
        snapshotRecorder.recordPending()
        clocks.observe(stampedMessage.stamp, from: peer)
        deliver(
            stampedMessage.message, stampedMessage.stamp,
            from: stampedMessage.message.recipient.isEmpty ? nil : peer, mayRepeat: mayRepeat)
    }

    /// Called when a participant is added, removed or moved. Drops the participant's local inbox and state
    /// unless this node still hosts it.
    func participantChanged(_ name: String) {
        guard directory.home(of: name) != memberList.localID else { return }
        settle(inboxes.close(name), in: name, .absent)
        // Wake the inbox's waiting readers, so that they learn which node hosts it now.
        inboxes.markChanged(name)
    }

    /// Called after a snapshot replaced the replicated state. Infers the outcome of each message sent through
    /// the Raft log from whether it is still in its inbox.
    func stateReplaced() {
        snapshotRecorder.recordAllLogged()
        for (number, inbox, until) in outbox.expectedLogged
        where !core.keyspace.hasLoggedMessage(number, in: inbox) {
            outbox.end(logged: number, wasTaken: wall < until, at: wall)
        }
    }
}

/// Reports the outcome of inbox messages to the node that sent them. Encoding: the outcome, the
/// length-prefixed inbox name, and the IDs of 16 bytes each.
struct Receipt {
    var verdict: Inboxes.Outcome
    var inbox: String
    var ids: [RequestID]

    init(verdict: Inboxes.Outcome, inbox: String, ids: [RequestID]) {
        (self.verdict, self.inbox, self.ids) = (verdict, inbox, ids)
    }

    /// Encodes the receipt in chunks of at most this many bytes.
    func encoded(maxBytes: Int) -> [[UInt8]] {
        let count = (maxBytes - inbox.utf8.count - 8) / 16
        return stride(from: 0, to: ids.count, by: count).map { start in
            var writer = ByteWriter(capacity: maxBytes)
            writer.byte(verdict.rawValue)
            writer.string(inbox)
            for id in ids[start..<min(start + count, ids.count)] {
                writer.fixed(id.high)
                writer.fixed(id.low)
            }
            return writer.take()
        }
    }

    init?(_ bytes: ArraySlice<UInt8>) {
        var reader = ByteReader(bytes)
        guard let code = try? reader.byte(), let verdict = Inboxes.Outcome(rawValue: code),
            let inbox = try? reader.string()
        else { return nil }
        self.init(verdict: verdict, inbox: inbox, ids: [])
        while let high = try? reader.fixed(UInt64.self), let low = try? reader.fixed(UInt64.self) {
            ids.append(RequestID(high: high, low: low))
        }
    }
}

import API
import Clocks
import Consensus
import Messaging
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Replication
import Store

/// Puts incoming messages into the local inboxes, and sends receipts to their senders.
final class MessageReceiver: EnvironmentAccess, LinkInboxDelegate {
    /// An inbox keeps at most this many repeated copies, so that they cannot fill it.
    private static let maxCopies: Int = 100

    let environment: NodeEnvironment
    private let core: ReplicaCore
    let inboxes: LinkInboxes
    private let outbox: Outbox
    private let datagrams: DatagramTransport
    private let tracer: RequestTracer
    private let clocks: ClockService
    private let directory: ParticipantDirectory
    private var nextVoterCheck: Instant = .zero

    init(
        core: ReplicaCore, inboxes: LinkInboxes, outbox: Outbox, datagrams: DatagramTransport,
        tracer: RequestTracer, clocks: ClockService, directory: ParticipantDirectory
    ) {
        environment = core.environment
        self.core = core
        self.inboxes = inboxes
        self.outbox = outbox
        self.datagrams = datagrams
        self.tracer = tracer
        self.clocks = clocks
        self.directory = directory
    }

    func advance() {
        if nextVoterCheck <= now { updateVoters() }
        receiveFromLinks()
    }

    /// A uniform broadcast waits for a majority of the voters.
    func updateVoters() {
        datagrams.links.setVoters(Set(core.raft.configuration.voters))
        nextVoterCheck = now + .seconds(1)
    }

    /// Adds a received message to a local inbox. If it is rejected, the sending node is notified.
    func deliver(
        _ message: InboxMessage, _ stamp: Stamp = Stamp(), from origin: NodeID? = nil,
        on guarantee: DeliveryGuarantee = .perfect
    ) {
        let name = message.recipient.isEmpty ? configuration.name : message.recipient
        let isHere = directory.home(of: name) == memberList.localID
        let mayRepeat: Bool = !guarantee.isAcknowledged
        let isKept: Bool =
            isHere && put(message, stamp, into: name, from: origin, mayRepeat: mayRepeat, wasAccepted: true)
        guard let origin, !isKept || guarantee == .stubborn else { return }
        // Only the sender of a stubborn message knows whether an earlier copy has arrived.
        if !isHere, !mayRepeat { outbox.addLoss(.inbox(name)) }
        let verdict: LinkInboxes.Outcome = isKept ? .arrived : isHere ? .full : .absent
        sendReceipt(origin, Receipt(verdict: verdict, inbox: name, ids: [message.id]))
    }

    /// Returns false if the message does not fit.
    func put(
        _ content: InboxMessage, _ stamp: Stamp, into name: String, from origin: NodeID? = nil,
        mayRepeat: Bool = false, wasAccepted: Bool
    ) -> Bool {
        var item = InboxItem(id: content.id, time: wall)
        (item.from, item.channel, item.body) = (content.sender, content.channel, content.body)
        (item.trace, item.stamp) = (content.trace, stamp)
        if wasAccepted { tracer.logDelivery(of: &item) }
        item.isDuplicate = mayRepeat && inboxes[name].messages.contains { $0.item.id == content.id }
        var message = LinkInbox.Message(item, after: core.keyspace.lastOffset)
        (message.origin, message.isBroadcast) = (origin, content.recipient.isEmpty)
        guard item.isDuplicate else { return inboxes.put(message, into: name, wasAccepted: wasAccepted) }
        if inboxes[name].messages.count(where: \.item.isDuplicate) < Self.maxCopies {
            _ = inboxes.put(message, into: name, wasAccepted: false)
        }
        return true
    }

    /// Adds an atomic broadcast of level 5 to this node's inbox.
    func deliver(_ announcement: Announcement, id: RequestID) {
        let stamp = Stamp(leading: announcement.context)
        clocks.merge(stamp)
        deliver(
            InboxMessage(
                sender: announcement.sender, recipient: "", channel: announcement.channel, id: id,
                body: announcement.body), stamp)
    }

    private func addGap(missed count: UInt64) {
        var item = InboxItem(id: core.nextRequestID(), time: wall)
        (item.gap, item.missed) = (.undelivered, count)
        inboxes.append(LinkInbox.Message(item, after: core.keyspace.lastOffset), to: configuration.name)
    }

    func consume(_ messages: [LinkInbox.Message], from name: String, by channel: String?) -> Int {
        let removed = inboxes.remove(messages, from: name, by: channel)
        settle(removed, in: name, .removing)
        return removed.count
    }

    private func sendReceipt(_ peer: NodeID, _ receipt: Receipt) {
        for bytes in receipt.encoded(maxBytes: Link.maxMessageBytes) {
            datagrams.links.acknowledge(bytes, to: peer, at: now)
        }
    }

    /// Reports the outcome of these messages to their senders.
    private func settle(_ messages: [LinkInbox.Message], in name: String, _ verdict: LinkInboxes.Outcome) {
        var receipts: [NodeID: [RequestID]] = [:]
        for message in messages where message.item.gap == nil {
            if let origin = message.origin {
                receipts[origin, default: []].append(message.item.id)
            } else {
                _ = outbox.recordReceipt(
                    message.item.id, verdict, in: name, of: memberList.localID, at: wall)
            }
        }
        for (peer, ids) in receipts { sendReceipt(peer, Receipt(verdict: verdict, inbox: name, ids: ids)) }
    }

    /// Handles the link layer's events: received messages and the outcomes of sent ones.
    private func receiveFromLinks() {
        for event in datagrams.links.takeEvents() {
            switch event {
            case .message(let bytes, let peer, let guarantee): receive(bytes, from: peer, on: guarantee)
            case .missed(let count): addGap(missed: count)
            case .retransmitted(let number, let attempts, let peer):
                outbox.recordRetransmission(number, attempts: attempts, to: peer)
            case .ended(let number, let outcome, let peer): outbox.end(number, outcome, to: peer, at: wall)
            case .removed(let peer): outbox.endFragments(to: peer, at: wall)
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
    private func receive(_ bytes: [UInt8], from peer: NodeID, on guarantee: DeliveryGuarantee) {
        guard let stampedMessage = StampedMessage(bytes) else { return }
        clocks.observe(stampedMessage.stamp, from: peer)
        deliver(
            stampedMessage.message, stampedMessage.stamp,
            from: stampedMessage.message.recipient.isEmpty ? nil : peer, on: guarantee)
    }

    /// Called when a participant is added, removed or moved. Drops its messages unless this node is its home.
    /// Unless the log knew of them, their gap is still to be reported.
    func participantChanged(_ name: String, hadRecord: Bool) {
        guard directory.home(of: name) != memberList.localID else { return }
        if !hadRecord, !inboxes[name].messages.isEmpty { outbox.addLoss(.inbox(name)) }
        settle(inboxes.remove(inboxes[name].messages, from: name), in: name, .absent)
    }
}

/// Reports the outcome of inbox messages to the node that sent them. Encoding: the outcome, the
/// length-prefixed inbox name, and the IDs of 16 bytes each.
struct Receipt {
    var verdict: LinkInboxes.Outcome
    var inbox: String
    var ids: [RequestID]

    init(verdict: LinkInboxes.Outcome, inbox: String, ids: [RequestID]) {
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
        guard let code = try? reader.byte(), let verdict = LinkInboxes.Outcome(rawValue: code),
            let inbox = try? reader.string()
        else { return nil }
        self.init(verdict: verdict, inbox: inbox, ids: [])
        while let high = try? reader.fixed(UInt64.self), let low = try? reader.fixed(UInt64.self) {
            ids.append(RequestID(high: high, low: low))
        }
    }
}

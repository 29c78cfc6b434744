// The inboxes here: what comes to them, who is shown it, and who is told that it was taken out.
import API
import Clocks
import HTTPServer
import Links
import NodeCore
import Primitives
import Replication
import Store

/// How far somebody has read an inbox.
struct InboxPlace {
    /// The number of the last logged message.
    var number: UInt64 = 0
    /// The order of the last other one.
    var order: UInt64 = 0
}

/// Messages that are about to be shown.
struct NextMessages {
    var logged: [LoggedMessage] = []
    var others: [Inbox.Message] = []
    /// All of them, as they are shown.
    var items: [NodeStatus.InboxItem] = []
}

extension NodeLoop {
    /// A message came for an inbox here; the node that it came from is told if it is refused.
    func receive(
        _ note: Note, _ stamp: Stamp, from origin: NodeID?, mayRepeat: Bool = false
    ) {
        let name = note.recipient.isEmpty ? configuration.name : note.recipient
        let verdict: Inboxes.Verdict
        if home(of: name) != roster.own {
            verdict = .absent
        } else if inboxes.put(note, into: name, stamp, from: origin, mayRepeat: mayRepeat, at: wall) {
            waiters.isStirred = true
            return
        } else {
            verdict = .full
        }
        if let origin { tell(origin, Receipt(verdict: verdict, inbox: name, ids: [note.id])) }
    }

    private func tell(_ peer: NodeID, _ receipt: Receipt) {
        for bytes in receipt.encoded(most: Link.longestMessage) {
            datagrams.links.acknowledge(bytes, to: peer, at: now)
        }
    }

    /// Whether a question about an inbox is to be answered now: there is something in it, or it is elsewhere.
    func hasNews(for plan: LocalPlan) -> Bool {
        guard case .inbox(let query) = plan.view else { return true }
        let name = inboxName(query.participant)
        return !inboxes[name].first(1, channel: query.channel).isEmpty
            || !logged(in: name, query, most: 1).isEmpty || home(of: query.participant) != roster.own
    }

    func fill(_ status: inout NodeStatus, _ query: InboxQuery) {
        let name = inboxName(query.participant)
        let next = next(in: name, query, most: query.max)
        status.inboxItems = next.items
        if query.takes { take(next, from: name) }
        status.inboxDepth = depth(of: name)
    }

    /// The next messages of an inbox that are wanted, which are about to be shown: logged ones first.
    func next(
        in name: String, _ query: InboxQuery, after last: InboxPlace = InboxPlace(), most: Int
    ) -> NextMessages {
        if loggedTold != nil { noteLoggedForCuts(in: name) }
        var next = NextMessages()
        next.logged = logged(in: name, query, after: last.number, most: most)
        hear(next.logged)
        next.others = inboxes[name].first(most - next.logged.count, channel: query.channel, after: last.order)
        next.items = next.logged.map { .init(Spoken($0, to: name), at: $0.sentAt, order: $0.number) }
        next.items += next.others.map { message in
            var item = NodeStatus.InboxItem(Spoken(message.note, message.stamp), at: message.arrived)
            item.isDuplicate = message.isDuplicate
            return item
        }
        let ids = next.logged.map(\.id) + next.others.map(\.note.id)
        for (place, count) in inboxes.show(ids, of: name, takes: query.takes).enumerated() {
            next.items[place].attempt = count
        }
        return next
    }

    /// Takes messages out that are shown.
    func take(_ shown: NextMessages, from name: String) {
        if !shown.others.isEmpty {
            finish(inboxes.change(name) { $0.remove(shown.others) }, in: name, .taken)
        }
        if !shown.logged.isEmpty { take(shown.logged.map(\.number), from: name, for: nil) }
    }

    /// How many messages wait in an inbox.
    func depth(of name: String) -> Int {
        inboxes[name].messages.count + node.replica.keyspace.loggedCount(in: name)
            - inboxes.taking(from: name).count
    }

    /// Takes a message out of an inbox, or all up to it; answers how many there were.
    func take(_ id: String, of participant: String, andAllBefore: Bool) -> Int {
        let name = inboxName(participant)
        guard let order = inboxes[name].order(of: id) else { return 0 }
        let taken = inboxes.change(name) { $0.remove(upTo: order, alone: !andAllBefore) }
        finish(taken, in: name, .taken)
        return taken.count
    }

    /// Tells those who sent these messages what became of them.
    func finish(_ messages: [Inbox.Message], in name: String, _ verdict: Inboxes.Verdict) {
        inboxes.forget(messages.map(\.note.id), of: name)
        var receipts: [NodeID: [RequestID]] = [:]
        for message in messages {
            if let origin = message.origin {
                receipts[origin, default: []].append(message.note.id)
            } else {
                _ = outbox.settle(message.note.id, verdict, in: name, of: roster.own, at: wall)
            }
        }
        for (peer, ids) in receipts { tell(peer, Receipt(verdict: verdict, inbox: name, ids: ids)) }
    }
}

/// What became of messages in an inbox, as its node tells the one that they came from. Its form: the verdict,
/// the inbox as a sized text, and the ids, sixteen bytes each.
struct Receipt {
    var verdict: Inboxes.Verdict
    var inbox: String
    var ids: [RequestID]

    init(verdict: Inboxes.Verdict, inbox: String, ids: [RequestID]) {
        (self.verdict, self.inbox, self.ids) = (verdict, inbox, ids)
    }

    /// In pieces of so many bytes at most.
    func encoded(most: Int) -> [[UInt8]] {
        let count = (most - inbox.utf8.count - 8) / 16
        return stride(from: 0, to: ids.count, by: count).map { start in
            var writer = ByteWriter(capacity: most)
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
        guard let code = try? reader.byte(), let verdict = Inboxes.Verdict(rawValue: code),
            let inbox = try? reader.string()
        else { return nil }
        self.init(verdict: verdict, inbox: inbox, ids: [])
        while let high = try? reader.fixed(UInt64.self), let low = try? reader.fixed(UInt64.self) {
            ids.append(RequestID(high: high, low: low))
        }
    }
}

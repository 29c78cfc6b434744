// Messages from node to node, and the inbox of this one.
import API
import Clocks
import HTTP
import HTTPServer
import Links
import NodeCore
import Primitives
import Replication
import Store

extension NodeLoop {
    // MARK: Sending

    /// Sends a message. Who is not known here is looked for in the newest state, unless it `isCurrent`.
    func message(_ plan: MessagePlan, on connection: ConnectionID, isCurrent: Bool) {
        let user = user(on: connection)
        if let record = plan.once.flatMap({ outbox.record(under: $0.key, by: user) }) {
            return answerAgain(plan, record, on: connection)
        }
        if !isCurrent, stranger(in: plan) != nil {
            let token = requests.insert(.message(connection, plan))
            return step(.read(token: token, deadline: now + .seconds(5)))
        }
        do throws(LinkRefusal) {
            let record = try post(plan, by: user, traced[connection]?.trace)
            if plan.wait != nil { return awaitEnd(of: record.id, plan, on: connection) }
            var context = context()
            context.requestID = record.id
            answer(connection, api.render(message: plan, record: record, context: context))
        } catch {
            let most = Spoken.longestSingle
            answer(connection, api.tooLong(plan, most: most, context: context()))
        }
    }

    /// A message came again under its key: nothing is done, and its sender is told how it stands.
    private func answerAgain(
        _ plan: MessagePlan, _ record: MessageRecord, on connection: ConnectionID
    ) {
        guard plan.once == record.once else { return refuse(connection, .idempotencyKeyReused, plan.traits) }
        var plan = plan
        plan.isRepeat = true
        if plan.wait != nil { return awaitEnd(of: record.id, plan, on: connection) }
        var context = context()
        context.requestID = record.id
        answer(connection, api.render(message: plan, record: record, context: context))
    }

    /// Sends messages in their order, or none of them if one is for somebody whom nobody knows.
    func messages(
        _ plans: [MessagePlan], _ traits: RequestTraits, on connection: ConnectionID, isCurrent: Bool
    ) {
        let user = user(on: connection)
        let known = plans.map { plan in plan.once.flatMap { outbox.record(under: $0.key, by: user) } }
        if let place = plans.indices.first(where: { known[$0] != nil && known[$0]?.once != plans[$0].once }) {
            return answer(connection, api.reusedKey(at: place, traits: traits, context: context()))
        }
        var lastNames = MessagePlan.Recipients.named([])
        for (place, plan) in plans.enumerated() where plan.to != lastNames && known[place] == nil {
            lastNames = plan.to
            guard let name = stranger(in: plan) else { continue }
            guard isCurrent else {
                let token = requests.insert(.messages(connection, plans, traits))
                return step(.read(token: token, deadline: now + .seconds(5)))
            }
            let response = api.unknownRecipient(name, at: place, traits: traits, context: context())
            return answer(connection, response)
        }
        let trace = traced[connection]?.trace
        // Only what a list never has can be too long.
        let records = zip(plans, known).compactMap { plan, known in
            known ?? (try? post(plan, by: user, trace))
        }
        answer(connection, api.render(messages: records, traits: traits, context: context()))
    }

    /// A recipient who is not known here.
    private func stranger(in plan: MessagePlan) -> String? {
        guard case .named(let names) = plan.to else { return nil }
        return names.first { home(of: $0) == nil }
    }

    /// Sends a message to all of its recipients, with the clocks of the step that it is a part of, if it is;
    /// throws only if it is too long.
    func post(
        _ plan: MessagePlan, by user: String?, _ trace: TraceContext?, _ step: Stamp? = nil
    ) throws(LinkRefusal) -> MessageRecord {
        let id = requestIDs.next(at: wall)
        if step == nil { clocks.tick(at: wall) }
        let stamp = step ?? roster.told(clocks.stamp)
        let names: [String]
        switch plan.to {
        case .all: names = roster.peers.map(\.name)
        case .named(let named): names = named
        }
        var record = MessageRecord(
            id: id, delivery: plan.delivery, ordering: plan.ordering, channel: plan.channel, from: plan.from,
            sent: wall, until: WallTime(milliseconds: wall.milliseconds + Int64(plan.ttl.milliseconds)))
        (record.stamp, record.once, record.user) = (stamp, plan.once, user)
        record.stamp.vector = nil
        var ways: [(place: Int, node: NodeID, numbers: [UInt64])] = []
        for (place, name) in names.enumerated() {
            var recipient = MessageRecord.Recipient(name: name, node: home(of: name), state: .unknown)
            defer {
                recipient.step(to: recipient.state, at: wall)
                record.recipients.append(recipient)
            }
            guard let node = recipient.node else { continue }
            let note = Note(
                sender: plan.from, recipient: recipient.inbox, channel: plan.channel, id: id,
                body: plan.body, trace: trace)
            do throws(LinkRefusal) {
                let sent = try send(
                    Spoken(note, stamp, after: datagrams.links.cuts.tags), plan, to: node)
                recipient.state = sent.state
                ways.append((place, node, sent.numbers))
            } catch .tooLong {
                throw .tooLong
            } catch {
                recipient.state = .refused
            }
        }
        outbox.add(record)
        for way in ways { outbox.expect(way.numbers, of: id, to: way.node, place: way.place) }
        return record
    }

    /// Answers once it is known what became of a message, or the client's patience is over.
    func awaitEnd(of id: RequestID, _ plan: MessagePlan, on connection: ConnectionID) {
        outbox.await(id)
        hold(connection, .delivery(plan, id), until: now + (plan.wait ?? .zero), plan.traits)
        waiters.wake(.delivery(id))
    }

    /// Sends a message to one node; answers how it stands, and under which numbers its end will be told.
    private func send(
        _ words: Spoken, _ plan: MessagePlan, to node: NodeID
    ) throws(LinkRefusal) -> (state: MessageRecord.State, numbers: [UInt64]) {
        guard node != roster.own else {
            let name = words.note.recipient
            guard inboxes.put(words.note, into: name, words.stamp, at: wall) else { throw .full }
            return (.delivered, [])
        }
        var (bytes, rung) = (words.encoded(), plan.rung)
        if plan.delivery != .reliable {
            let most = Spoken.longestSingle + words.cuts.count * CutID.longest
            bytes = words.encoded(within: most)
            if bytes.count > most {
                guard plan.delivery == .unreliable else { throw .tooLong }
                // What does not fit in a datagram goes with the peer requests: once, too. But these don't
                // tell which snapshots they come after.
                if words.cuts.isEmpty {
                    guard let place = self.node.linkPlace(node), self.node.links[place].hasRoomForNotes else {
                        throw .full
                    }
                    send(.note(words.note), to: node)
                    return (.sent, [])
                }
                rung = .perfect
            }
        }
        let numbers = try datagrams.links.send(bytes, to: node, on: rung, expires: now + plan.ttl, at: now)
        return (.sent, plan.delivery == .unreliable ? [] : numbers)
    }

    /// Takes what came over links for inboxes, and what became of what was sent.
    func hearMessages() {
        for news in datagrams.links.takeNews() {
            switch news {
            case .parcel(let bytes, let peer, let mayRepeat): hear(bytes, from: peer, mayRepeat: mayRepeat)
            case .process(let process, let peer):
                datagrams.links.meet(process, of: peer)
                recordCuts()
            case .cut(let bytes, let peer):
                datagrams.links.hear(cut: bytes, from: peer, at: now)
                recordCuts()
            case .repeated(let number, let attempts, let peer):
                outbox.repeated(number, attempts: attempts, to: peer)
            case .ended(let number, let outcome, let peer): outbox.end(number, outcome, to: peer, at: wall)
            case .receipt(let bytes, let peer):
                guard let receipt = Receipt(bytes) else { break }
                for id in receipt.ids {
                    let numbers = outbox.settle(id, receipt.verdict, in: receipt.inbox, of: peer, at: wall)
                    for number in numbers { datagrams.links.stop(number, to: peer) }
                }
            }
        }
    }

    /// A message came over a link: puts it into the inbox, and sets the clocks after its sender's.
    func hear(_ bytes: [UInt8], from peer: NodeID, mayRepeat: Bool = false) {
        guard let words = Spoken(bytes) else { return }
        let inbox = words.note.recipient.isEmpty ? configuration.name : words.note.recipient
        datagrams.links.noteForCuts(words, to: inbox, from: peer, at: now)
        recordCuts()
        do throws(ClockError) {
            try clocks.observe(words.stamp, at: wall)
        } catch {
            clockWatch.refuse(error, of: name(of: peer), at: now)
        }
        put(
            words.note, words.stamp, from: words.note.recipient.isEmpty ? nil : peer, mayRepeat: mayRepeat)
    }

    // MARK: Participants

    /// The node that keeps an inbox, nil if nobody is called so.
    func home(of name: String) -> NodeID? {
        let bare = inboxName(name)
        if let member = roster.member(named: bare) { return member.id }
        return node.replica.keyspace.participant(bare).flatMap { roster.member(named: $0.home)?.id }
    }

    func inboxName(_ name: String) -> String {
        name.hasPrefix("node:") ? String(name.dropFirst(5)) : name
    }

    func whereabouts(of name: String) -> Whereabouts {
        guard let home = home(of: name), let member = roster.member(home) else { return .unknown }
        return home == roster.own ? .here : .away(node: member.name, url: member.clientURL)
    }

    /// A participant came, went or moved: what it had here ends unless this is its home.
    func settle(participant name: String) {
        guard home(of: name) != roster.own else { return }
        finish(inboxes.close(name), in: name, .absent)
        // Who waits for its messages is told where it is.
        inboxes.stir(name)
    }

    /// What a participant showed at a time. The clocks are set after that time first, so that it stays true:
    /// what is asked of all participants for one time is consistent.
    func state(of name: String, at time: HybridTime) throws(PastGap) -> ParticipantState? {
        do throws(ClockError) {
            try clocks.observe(Stamp(hybrid: time), at: wall)
        } catch {
            throw .ahead(error)
        }
        if let state = inboxes.state(of: name, at: time) { return state }
        if let first = inboxes.firstState(of: name)?.stamp.hybrid { throw .forgotten(since: first) }
        let start = HybridTime(WallTime(milliseconds: wall.milliseconds - (now - startedAt).milliseconds))
        guard time >= start else { throw .forgotten(since: start) }
        return nil
    }

    /// Shows another state of a participant; answers false if there is no room for it.
    func show(_ json: [UInt8], of name: String) -> Bool {
        clocks.tick(at: wall)
        return inboxes.show(ParticipantState(json: json, time: wall, stamp: clocks.stamp), of: name)
    }
}

extension MessagePlan {
    /// The rung of links that promises what is asked for.
    fileprivate var rung: LinkRung {
        switch (delivery, ordering) {
        case (.unreliable, _): .fairLoss
        case (.stubborn, _): .stubborn
        case (.reliable, .fifo): .fifo
        // What is logged does not go over links.
        case (.reliable, _), (.logged, _): .perfect
        }
    }
}

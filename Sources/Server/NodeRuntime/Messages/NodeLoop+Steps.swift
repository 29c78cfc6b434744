// Steps of participants: all that one does at once.
import API
import Clocks
import HTTPServer
import Links
import NodeCore
import Primitives
import Replication
import Store

extension NodeLoop {
    /// Does a step of a participant whose home this is. Whatever could hinder it is looked for before
    /// anything is done.
    func take(
        _ step: ParticipantStep, on connection: ConnectionID
    ) throws(StepObstacle) -> StepOutcome {
        let name = inboxName(step.participant)
        let (taken, lacking) = inboxes[name].find(step.takes)
        if let lacking {
            let logged = node.replica.keyspace.loggedMessages(in: name, limit: 1) { $0.id == lacking }
            throw logged.isEmpty ? .noMessage(lacking) : .logged(lacking)
        }
        clocks.tick(at: wall)
        var outcome = StepOutcome()
        (outcome.stamp, outcome.takenCount) = (roster.told(clocks.stamp), taken.count)
        let trace = traced[connection]?.trace
        try check(step, outcome.stamp, trace)
        // Nothing but what is too long for one datagram is refused here, and reliable messages may be.
        outcome.sent = step.messages.compactMap {
            try? post($0, by: user(on: connection), trace, outcome.stamp).id
        }
        if let state = step.state {
            _ = inboxes.show(ParticipantState(json: state, time: wall, stamp: outcome.stamp), of: name)
        }
        if !taken.isEmpty { finish(inboxes.change(name) { $0.remove(taken) }, in: name, .taken) }
        waiters.isStirred = true
        return outcome
    }

    /// Makes sure that all recipients are known, and that links and inboxes have room for all of it.
    private func check(_ step: ParticipantStep, _ stamp: Stamp, _ trace: TraceContext?) throws(StepObstacle) {
        var local: [Note] = []
        var lengths: [NodeID: [Int]] = [:]
        for message in step.messages {
            for name in message.names {
                guard let home = home(of: name) else { throw .noRecipient(name) }
                let note = Note(
                    sender: message.from, recipient: inboxName(name), channel: message.channel,
                    id: .none, body: message.body, trace: trace)
                guard home != roster.own else {
                    local.append(note)
                    continue
                }
                let words = Spoken(note, stamp, after: datagrams.links.cuts.tags)
                lengths[home, default: []].append(words.encoded().count)
                guard datagrams.links.hasRoom(for: lengths[home, default: []], to: home) else {
                    throw .full(name)
                }
            }
        }
        if let full = inboxes.firstFull(for: local) { throw .full(full) }
        let count = local.reduce(step.state?.count ?? 0) { $0 + Inbox.byteCount(of: $1) }
        guard inboxes.hasRoom(for: count) else { throw .noRoom }
    }
}

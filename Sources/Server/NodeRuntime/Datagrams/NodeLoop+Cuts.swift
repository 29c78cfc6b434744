// Global snapshots: the state of this node for each, and the answer to who asked for one here.
import API
import Clocks
import Consensus
import Gossip
import HTTPServer
import Links
import NodeCore
import Primitives
import Replication
import Store

extension NodeLoop {
    /// Answers who wants a snapshot, or begins it if none that this node began is under way.
    func settleSnapshot(_ plan: LocalPlan, _ begun: CutID?, _ waiter: Waiter, isOver: Bool) {
        var id = begun
        if id == nil, !isOver {
            // Who is taken for dead by mistake objects within seconds: until then it is waited for.
            let members = datagrams.membership.view(at: now).members
            let absent = members.filter { $0.state > .suspect && now - $0.since > .seconds(5) }.map(\.id)
            id = datagrams.links.beginCut(without: Set(absent), at: now)
            recordCuts()
        }
        guard isOver || id.map({ datagrams.links.cuts.isComplete($0) }) == true else {
            var waiter = waiter
            waiter.cause = .snapshot(plan, id)
            return waiters.insert(waiter)
        }
        guard let id, let record = datagrams.links.endCut(id, at: now) else {
            return refuse(
                waiter.connection, .overloaded, plan.traits, detail: "other snapshots took all the time")
        }
        // Another client may wait for its turn.
        waiters.isStirred = true
        var status = status()
        let participants = record.missing.isEmpty ? [] : node.replica.keyspace.participants(limit: .max)
        status.snapshot = GlobalSnapshot(record, roster, participants, at: wall)
        answer(waiter.connection, api.render(local: plan, status: status, context: context()))
    }

    /// Records the state of this node for snapshots that wait for it. To be called whenever something may
    /// have told of one, and before anything else is done.
    func recordCuts() {
        if datagrams.links.hasCompleteCut {
            datagrams.links.hasCompleteCut = false
            waiters.isStirred = true
        }
        guard !datagrams.links.unrecorded.isEmpty else { return }
        if loggedTold == nil {
            loggedTold = LoggedTold(least: node.replica.keyspace.lastLoggedNumber)
        }
        while let id = datagrams.links.unrecorded.popLast() {
            clocks.tick(at: wall)
            let pieces = pieces(for: id)
            datagrams.links.record(id, pieces, at: node.replica.keyspace.appliedIndex)
        }
        if datagrams.links.hasCompleteCut { waiters.isStirred = true }
    }

    /// What this node and the participants at home here show, and what waits for them; nil if it is too long.
    private func pieces(for id: CutID) -> [[UInt8]]? {
        var pieces = CutPieces(most: datagrams.links.cuts.options.mostBytes)
        let own = configuration.name
        let (role, term) = (node.replica.raft.role, node.replica.raft.term)
        let part = #"{"role":"\#(role)","term":\#(term),"revision":\#(node.replica.keyspace.revision)}"#
        let shown = inboxes.state(of: own)?.json ?? Array(part.utf8)
        // With the clocks of this moment: anybody can see that no node knew of more than others had done.
        let state = ParticipantState(json: shown, time: wall, stamp: roster.told(clocks.stamp))
        pieces.add(.process(own, state))
        let names = namesAtHome
        for name in names where name != own { pieces.add(.process(name, inboxes.state(of: name))) }
        for name in names {
            let taking = inboxes.taking(from: name)
            let logged = node.replica.keyspace.loggedMessages(in: name, limit: .max) { message in
                !taking.contains(message.number) && !LoggedContext(message.context).letter.cuts.contains(id)
            }
            pieces.add(inboxes[name], logged, name)
        }
        return pieces.take()
    }

    /// This node and the participants whose home it is.
    private var namesAtHome: [String] {
        let participants = node.replica.keyspace.participants(limit: .max)
        return [configuration.name]
            + participants.filter { $0.home == configuration.name }.map(\.name)
    }

    /// The state was replaced: any inbox here may have other logged messages.
    func noteAllLoggedForCuts() {
        guard loggedTold != nil else { return }
        for name in namesAtHome { noteLoggedForCuts(in: name) }
    }

    /// Logged messages have come for an inbox here, or were taken out of it: snapshots under way are told of
    /// those that were sent before them.
    func noteLoggedForCuts(in inbox: String) {
        guard var told = loggedTold else { return }
        let last = told.last[inbox] ?? told.least
        let messages = node.replica.keyspace.loggedMessages(in: inbox, after: last, limit: .max) { _ in true }
        guard let newest = messages.last else { return }
        told.last[inbox] = newest.number
        loggedTold = told
        datagrams.links.noteForCuts(messages, to: inbox)
    }

    /// All of the log that was committed has been applied: snapshots may have waited for that.
    func reachForCuts() {
        guard loggedTold != nil else { return }
        datagrams.links.reach(node.replica.keyspace.appliedIndex)
        if datagrams.links.hasCompleteCut { waiters.isStirred = true }
        if datagrams.links.cuts.isIdle { loggedTold = nil }
    }
}

/// Which logged messages the snapshots under way were told of, since the first of them.
struct LoggedTold {
    /// No number up to this one is told.
    var least: UInt64
    /// The newest that was told, by inbox.
    var last: [String: UInt64] = [:]
}

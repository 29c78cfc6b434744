// Signals, and what is left to do before the process ends: another node takes over, what is under way is
// answered, and who comes meanwhile is sent to other nodes. Nobody's connection is reset.
import API
import Consensus
import HTTPServer
import NodeCore
import Platform
import Primitives
import Replication

/// How far a node is that was told to stop.
struct Drain {
    let began: Instant
    /// Whether it leads no more, and refuses clients.
    var handedOver = false
    /// When those are left whose connections have not ended by themselves.
    var leavesAt = Instant.never
    /// When nobody can be on the way any more.
    var endsAt = Instant.never

    /// How long a leader tries to hand over; from then on a second signal ends the process at once.
    static let handover = Instant.Span.seconds(2)
    /// When what is under way is answered without an outcome. Supervisors often kill after ten seconds.
    static let patience = Instant.Span.seconds(8)
    /// How long connections may take to end.
    static let farewell = Instant.Span.seconds(1)
    /// How long the handshake of a connection may take.
    static let handshake = Instant.Span.milliseconds(100)
}

extension NodeLoop {
    func takeSignals() {
        while let signal = signals.next() {
            if signal == .hangUp {
                secretFiles?.reload()
                auditFile?.reopen()
                continue
            }
            if let drain {
                // Impatience ends the process, but not the same wish told twice, by a terminal and by a
                // parent.
                if now >= drain.began + Drain.handover { failure = "stopped at once by another signal" }
                continue
            }
            report(.stopping)
            drain = Drain(began: now)
            datagrams.leave(at: now)
            datagrams.flush(at: now, faults)
            if node.replica.raft.role == .leader, roster.members.count > 1 {
                step(.transferLeadership(to: nil))
            }
        }
    }

    func progressDrain() {
        guard let drain else { return }
        guard drain.handedOver else {
            let mayLeave = node.replica.raft.role != .leader || roster.members.count == 1
            if mayLeave || now >= drain.began + Drain.handover {
                // From now on clients are refused.
                self.drain?.handedOver = true
                endConnections()
            }
            return
        }
        // What was under way may have begun to wait, or to hold something.
        endHolds()
        settleWaiters()
        let isLate = now >= drain.began + Drain.patience
        if isLate { endRequests() }
        if drain.leavesAt == .never {
            // Until then peers must get through: they bring what requests wait for.
            let isDone =
                requests.isEmpty && waiters.isEmpty && bodies.isEmpty && downloads.isEmpty
                && longReadCount == 0 && membershipWaits.all.isEmpty
            guard isLate || isDone else { return }
            self.drain?.leavesAt = now + Drain.farewell
            server.finishConnections(at: now)
        } else if drain.endsAt == .never, server.isQuiet || now >= drain.leavesAt {
            self.drain?.endsAt = now + Drain.handshake
            if !isPlanted(.stopResetsClients) { server.dropNewcomers() }
        }
    }

    /// Answers what is still under way: a client that is told nothing can't know whom to ask what.
    private func endRequests() {
        for request in requests.removeAll() {
            switch request {
            case .write(let connection, let plan): refuse(connection, .outcomeUnknown, plan.traits)
            case .importing(let importing):
                refuse(importing.connection, .outcomeUnknown, importing.plan.traits)
            case .taking(let taking): finishTaking(taking, count: 0, .outcomeUnknown)
            case .read(let connection, let plan, _): refuse(connection, .shuttingDown, plan.traits)
            case .local(let connection, let plan), .log(let connection, let plan):
                refuse(connection, .shuttingDown, plan.traits)
            case .message(let connection, let plan): refuse(connection, .shuttingDown, plan.traits)
            case .messages(let connection, _, let traits): refuse(connection, .shuttingDown, traits)
            case .asking(let connection, _): refuse(connection, .shuttingDown, RequestTraits())
            case .secret(let connection, let plan): refuse(connection, .shuttingDown, plan.traits)
            case .renewal, .arriving, .unattended: break
            }
        }
    }

    var hasStopped: Bool { drain.map { now >= $0.endsAt } ?? false }
}

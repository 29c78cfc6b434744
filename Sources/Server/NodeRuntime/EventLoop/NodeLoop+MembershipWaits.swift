// Responses to membership requests wait here until the configuration is committed or their time is up.
import API
import Consensus
import HTTPServer
import NodeCore
import Primitives
import Replication
import Store

/// The membership requests whose responses are held back.
struct MembershipWaits {
    struct Wait {
        let connection: ConnectionID
        let request: MembershipRequest
        let plan: WritePlan
        let outcome: Outcome
        let context: AnswerContext
        let deadline: Instant
    }

    /// Further requests get their status at once.
    static let limit = 64
    /// Polling keeps this rare wait off the path of other writes.
    static let interval = Instant.Span.milliseconds(10)

    var all: [Wait] = []
    var nextCheck = Instant.never
}

extension NodeLoop {
    /// Takes over the response to an accepted membership change. Returns false for any other write.
    func awaitMembership(
        _ plan: WritePlan, _ id: RequestID, _ outcome: Outcome, on connection: ConnectionID
    ) -> Bool {
        guard let request = MembershipRequest(plan, outcome) else { return false }
        let hasRoom = membershipWaits.all.count < MembershipWaits.limit
        let deadline = hasRoom ? (underWay[connection]?.began ?? now) + request.wait : now
        membershipWaits.all.append(
            .init(
                connection: connection, request: request, plan: plan, outcome: outcome,
                context: writeContext(plan, id), deadline: deadline))
        membershipWaits.nextCheck = .zero
        return true
    }

    /// Responds to the waiting requests that are complete, cannot advance, or have run out of time.
    func checkMembershipWaits() {
        let progress = MembershipProgress(
            list: node.replica.keyspace.memberList, committed: node.replica.configuration,
            latest: node.replica.raft.configuration, removedSelf: isRemoved ? roster.own : nil,
            unreachable: unreachableMembers)
        let waits = membershipWaits.all
        membershipWaits.all = []
        for wait in waits where server.isWaiting(wait.connection) {
            var status = progress.status(of: wait.request.targets, version: wait.request.listVersion)
            if case .pending(let members, let reason) = status {
                let addsVoter = wait.request.targets.contains { $0.part == .voter }
                let isBlocked = addsVoter && !wait.request.waitsForAbsentVoters && progress.awaitsAbsentVoter
                guard isBlocked || now >= wait.deadline || isRemoved || drain?.handedOver == true else {
                    membershipWaits.all.append(wait)
                    continue
                }
                if let quorumFailure {
                    status = .pending(waitingFor: members, reason: "\(reason); \(quorumFailure)")
                }
            }
            let plan = wait.plan.reporting(status)
            answer(wait.connection, api.render(write: plan, outcome: wait.outcome, context: wait.context))
        }
        membershipWaits.nextCheck = membershipWaits.all.isEmpty ? .never : now + MembershipWaits.interval
    }
}

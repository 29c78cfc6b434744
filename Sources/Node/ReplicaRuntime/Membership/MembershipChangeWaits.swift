import API
import Admission
import Consensus
import HTTP
import NodeServices
import NodeSettings
import Primitives
import Replication
import Store

extension DeferredResponses {
    /// Delays the response to a membership change until the configuration is committed or the request times
    /// out. Returns false for any other write.
    func deferMembershipChange(
        _ plan: WritePlan, _ id: RequestID, _ outcome: Outcome, on handle: RequestHandle
    ) -> Bool {
        guard let request = MembershipRequest(plan, outcome) else { return false }
        let context: ResponseContext = explainer.writeContext(plan, id)
        add(handle, timeout: request.wait) { [unowned self] isOverdue in
            let progress: MembershipProgress = MembershipProgress(
                list: core.keyspace.memberList, committed: core.node.replica.configuration,
                latest: core.raft.configuration, removedSelf: core.isRemoved ? memberList.localID : nil,
                unreachable: quorum.health.unreachable)
            var status = progress.status(of: request.targets, version: request.listVersion)
            if case .pending(let members, let reason) = status {
                let addsVoter: Bool = request.targets.contains { $0.role == .voter }
                let isBlocked: Bool = addsVoter && !request.waitsForAbsentVoters && progress.awaitsAbsentVoter
                guard isBlocked || isOverdue || core.isRemoved else { return false }
                if let quorumFailure = quorum.failureReason {
                    status = .pending(waitingFor: members, reason: "\(reason); \(quorumFailure)")
                }
            }
            let response: HTTP.Response = responder.api.render(
                write: plan.reporting(status), outcome: outcome, context: context)
            responder.send(handle, response)
            return true
        }
        return true
    }
}

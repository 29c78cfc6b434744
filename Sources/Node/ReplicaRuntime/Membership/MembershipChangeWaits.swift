import API
import Admission
import Consensus
import HTTP
import NodeCore
import NodeServices
import NodeSettings
import Primitives
import Replication
import Store

/// Delays the response to a membership change until the configuration is committed or the request times out.
final class MembershipChangeWaits: LoopComponent {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let inFlight: InFlightRequests
    private let quorum: QuorumMonitor
    private let responder: Responder
    private let explainer: WriteExplainer
    private struct Wait {
        let handle: RequestHandle
        let request: MembershipRequest
        let plan: WritePlan
        let outcome: Outcome
        let context: ResponseContext
        let deadline: Instant
    }

    /// The maximum number of waiting requests. Further requests get the change's current status immediately.
    private static let maxWaiting = 64
    /// How often the waiting requests are checked. Membership changes are rare, and polling avoids adding a
    /// check to every write.
    private static let interval = Instant.TimeAmount.milliseconds(10)

    private var waiting: [Wait] = []
    private var nextCheck = Instant.never

    init(services: RequestServices) {
        environment = services.environment
        core = services.core
        transport = services.transport
        inFlight = services.inFlight
        quorum = services.quorum
        responder = services.responder
        explainer = services.explainer
    }

    func register(with scheduler: TurnScheduler) {
        scheduler.addDeadline { [self] in nextCheck }
        scheduler.on(.afterEffects) { [self] in if nextCheck <= now { check() } }
    }

    var isEmpty: Bool { waiting.isEmpty }

    /// Takes over the response to an accepted membership change. Returns false for any other write.
    func deferResponse(
        _ plan: WritePlan, _ id: RequestID, _ outcome: Outcome, on handle: RequestHandle
    ) -> Bool {
        guard let request = MembershipRequest(plan, outcome) else { return false }
        let hasCapacity = waiting.count < Self.maxWaiting
        let deadline = hasCapacity ? (inFlight[handle]?.startedAt ?? now) + request.wait : now
        waiting.append(
            .init(
                handle: handle, request: request, plan: plan, outcome: outcome,
                context: explainer.writeContext(plan, id), deadline: deadline))
        nextCheck = .zero
        return true
    }

    /// Responds to the waiting requests that are complete, cannot advance, or have run out of time.
    private func check() {
        let progress = MembershipProgress(
            list: core.keyspace.memberList, committed: core.node.replica.configuration,
            latest: core.raft.configuration,
            removedSelf: core.isRemoved ? memberList.localID : nil,
            unreachable: quorum.unreachableMembers)
        let waits = waiting
        waiting = []
        for wait in waits where transport.isWaiting(wait.handle) {
            var status = progress.status(of: wait.request.targets, version: wait.request.listVersion)
            if case .pending(let members, let reason) = status {
                let addsVoter = wait.request.targets.contains { $0.role == .voter }
                let isBlocked = addsVoter && !wait.request.waitsForAbsentVoters && progress.awaitsAbsentVoter
                guard isBlocked || now >= wait.deadline || core.isRemoved || environment.isDraining
                else {
                    waiting.append(wait)
                    continue
                }
                if let quorumFailure = quorum.failureReason {
                    status = .pending(waitingFor: members, reason: "\(reason); \(quorumFailure)")
                }
            }
            let plan = wait.plan.reporting(status)
            let response: HTTP.Response = responder.api.render(
                write: plan, outcome: wait.outcome, context: wait.context)
            responder.send(wait.handle, response)
        }
        nextCheck = waiting.isEmpty ? .never : now + Self.interval
    }
}

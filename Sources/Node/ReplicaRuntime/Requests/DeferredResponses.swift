import Admission
import NodeServices
import Primitives

/// Delays the responses to writes whose effect takes longer than their entry: changes of the members, and
/// deletions and divisions of namespaces. These are rare, and polling avoids adding a check to every write.
final class DeferredResponses: EnvironmentAccess {
    private struct Wait {
        let handle: RequestHandle
        let deadline: Instant
        let respond: (_ isOverdue: Bool) -> Bool
    }

    /// Further requests get the current status at once.
    private static let maxWaiting: Int = 256
    private static let interval: Instant.TimeAmount = .milliseconds(10)

    let environment: NodeEnvironment
    let core: ReplicaCore
    let responder: Responder
    let explainer: WriteExplainer
    let quorum: QuorumMonitor
    private var waiting: [Wait] = []
    private var nextCheck: Instant = .never

    init(core: ReplicaCore, responder: Responder, explainer: WriteExplainer, quorum: QuorumMonitor) {
        environment = core.environment
        self.core = core
        self.responder = responder
        self.explainer = explainer
        self.quorum = quorum
    }

    var deadline: Instant { nextCheck }

    func checkIfDue() { if nextCheck <= now { check() } }

    var isEmpty: Bool { waiting.isEmpty }

    /// Calls `respond` until it returns true, which it must do once the request is overdue.
    func add(
        _ handle: RequestHandle, timeout: Instant.TimeAmount, respond: @escaping (_ isOverdue: Bool) -> Bool
    ) {
        let start: Instant = responder.inFlight[handle]?.startedAt ?? now
        let deadline: Instant = waiting.count < Self.maxWaiting ? start + timeout : now
        waiting.append(Wait(handle: handle, deadline: deadline, respond: respond))
        nextCheck = .zero
    }

    private func check() {
        for wait in exchange(&waiting, with: []) where responder.transport.isWaiting(wait.handle) {
            if !wait.respond(now >= wait.deadline || environment.endsLongRequests) { waiting.append(wait) }
        }
        nextCheck = waiting.isEmpty ? .never : now + Self.interval
    }
}

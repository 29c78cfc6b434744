import API
import Admission
import HTTP
import NodeServices
import NodeSettings
import Primitives
import Store

/// Delays the response to the deletion of a namespace until none of its groups can commit a write. Their
/// nodes may be cut off from the root group, and then know nothing of the deletion.
final class DeletionWaits: LoopComponent {
    private struct Wait {
        let name: String
        let handle: RequestHandle
        let plan: WritePlan
        let outcome: Outcome
        let context: ResponseContext
        let deadline: Instant
    }

    /// Further requests get the current status at once.
    private static let maxWaiting: Int = 256
    private static let interval: Instant.TimeAmount = .milliseconds(20)

    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let inFlight: InFlightRequests
    private let responder: Responder
    private let explainer: WriteExplainer
    private var waiting: [Wait] = []
    private var nextCheck: Instant = .never

    init(services: RequestServices) {
        environment = services.environment
        core = services.core
        transport = services.transport
        inFlight = services.inFlight
        responder = services.responder
        explainer = services.explainer
    }

    func register(with scheduler: TurnScheduler) {
        scheduler.addDeadline { [self] in nextCheck }
        scheduler.on(.afterEffects) { [self] in if nextCheck <= now { check() } }
    }

    var isEmpty: Bool { waiting.isEmpty }

    /// Takes over the response to a deletion that is still pending. Returns false for any other write.
    func deferResponse(
        _ plan: WritePlan, _ id: RequestID, _ outcome: Outcome, on handle: RequestHandle
    ) -> Bool {
        guard let name = plan.deletedNamespace, !core.keyspace.nodesServing(deleted: name).isEmpty,
            let outcome = Self.success(outcome, deleting: name)
        else { return false }
        let hasRoom: Bool = waiting.count < Self.maxWaiting
        waiting.append(
            Wait(
                name: name, handle: handle, plan: plan, outcome: outcome,
                context: explainer.writeContext(plan, id),
                deadline: hasRoom ? (inFlight[handle]?.startedAt ?? now) + plan.timeout : now))
        nextCheck = .zero
        return true
    }

    /// A repeated request finds no namespace, but must not tell its client that the deletion is over.
    private static func success(_ outcome: Outcome, deleting name: String) -> Outcome? {
        var first: Outcome = outcome
        if case .replayed(let original, _) = outcome { first = original }
        guard case .rejected(let rejection) = first else { return outcome }
        return rejection == .coordination(.namespace(.notFound(name))) ? .done(NamespaceChange()) : nil
    }

    private func check() {
        for wait in exchange(&waiting, with: []) where transport.isWaiting(wait.handle) {
            let nodes: [String] = core.keyspace.nodesServing(deleted: wait.name)
            if nodes.isEmpty {
                let response: HTTP.Response = responder.api.render(
                    write: wait.plan, outcome: wait.outcome, context: wait.context)
                responder.send(wait.handle, response)
            } else if now < wait.deadline, !environment.isDraining {
                waiting.append(wait)
            } else {
                let detail: String =
                    "the deletion of '\(wait.name)' is pending, and \(nodes.joined(separator: ", ")) may "
                    + "still serve it: repeat the request once they are back or have been removed"
                responder.reject(wait.handle, .outcomeUnknown, wait.plan.traits, detail: detail)
            }
        }
        nextCheck = waiting.isEmpty ? .never : now + Self.interval
    }
}

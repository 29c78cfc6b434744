import API
import Admission
import HTTP
import NodeServices
import Primitives
import Store

extension DeferredResponses {
    /// Delays the response to the division of a namespace until it is done or refused. Returns false for any
    /// other write.
    func deferDivision(_ plan: WritePlan, _ id: RequestID, _ outcome: Outcome, on handle: RequestHandle)
        -> Bool
    {
        guard let wanted = plan.division, outcome.original.output(NamespaceChange.self) != nil else {
            return false
        }
        let context: ResponseContext = explainer.writeContext(plan, id)
        add(handle, timeout: plan.timeout) { [core, responder] isOverdue in
            if let outcome = Self.outcome(of: wanted, in: core.keyspace) {
                responder.send(handle, responder.api.render(write: plan, outcome: outcome, context: context))
                return true
            }
            guard isOverdue else { return false }
            let detail: String =
                "the division of '\(wanted.name)' continues, and needs a quorum in each of its groups: "
                + "repeat the request to wait for it"
            responder.reject(handle, .outcomeUnknown, plan.traits, detail: detail)
            return true
        }
        return true
    }

    /// Returns nil while the division is undecided.
    private static func outcome(of wanted: DivideNamespace, in root: Keyspace) -> Outcome? {
        let shards: [Namespace] = root.shards(of: wanted.name)
        guard let sharding = shards.first?.sharding else {
            return .rejected(.coordination(.namespace(.notFound(wanted.name))))
        }
        if wanted.isSatisfied(by: sharding) { return .done(NamespaceChange { $0.shards = shards }) }
        if root.isDividing(wanted.name) { return nil }
        let reason: String =
            root.division(of: wanted.name)?.obstacle ?? "it was restored or changed meanwhile"
        return .rejected(.coordination(.namespace(.indivisible(wanted.name, reason: reason))))
    }
}

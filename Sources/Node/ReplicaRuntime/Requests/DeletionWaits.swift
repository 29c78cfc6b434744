import API
import Admission
import HTTP
import NodeServices
import Primitives
import Store

extension DeferredResponses {
    /// Delays the response to the deletion of a namespace until none of its groups can commit a write. Their
    /// nodes may be cut off from the root group, and then know nothing of the deletion. Returns false for any
    /// other write.
    func deferDeletion(_ plan: WritePlan, _ id: RequestID, _ outcome: Outcome, on handle: RequestHandle)
        -> Bool
    {
        guard let name = plan.deletedNamespace, !core.keyspace.nodesServing(deleted: name).isEmpty,
            let outcome = Self.success(outcome, deleting: name)
        else { return false }
        let context: ResponseContext = explainer.writeContext(plan, id)
        add(handle, timeout: plan.timeout) { [core, responder] isOverdue in
            let nodes: [String] = core.keyspace.nodesServing(deleted: name)
            if nodes.isEmpty {
                responder.send(handle, responder.api.render(write: plan, outcome: outcome, context: context))
            } else if isOverdue {
                let detail: String =
                    "the deletion of '\(name)' is pending, and \(nodes.joined(separator: ", ")) may "
                    + "still serve it: repeat the request once they are back or have been removed"
                responder.reject(handle, .outcomeUnknown, plan.traits, detail: detail)
            }
            return nodes.isEmpty || isOverdue
        }
        return true
    }

    /// A repeated request finds no namespace, but must not tell its client that the deletion is over.
    private static func success(_ outcome: Outcome, deleting name: String) -> Outcome? {
        guard case .rejected(let rejection) = outcome.original else { return outcome }
        return rejection == .coordination(.namespace(.notFound(name))) ? .done(NamespaceChange()) : nil
    }
}

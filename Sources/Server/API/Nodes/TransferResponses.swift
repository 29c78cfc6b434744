// Responses to leadership transfers.

public import HTTP
import JSON
import Primitives

extension HTTPAPI {
    /// Renders the result of a leadership transfer.
    public func render(
        transfer plan: TransferPlan, outcome: TransferOutcome, context: ResponseContext
    ) -> HTTP.Response {
        switch outcome {
        case .transferred(let from, let to, let term):
            return json(revision: context.revision, traits: plan.traits, context: context) { json in
                json.beginObject()
                json.field("from", from)
                json.field("to", to)
                json.field("term", term)
                json.endObject()
            }
        case .unknownMember(let name):
            let subject =
                settings.pathPrefix == nil ? "there is no member" : "the namespace has no replica on"
            return problem(
                .memberNotFound, detail: "\(subject) '\(readable(name.utf8))'", traits: plan.traits,
                context: context)
        case .rejected(let reason):
            return problem(.transferRefused, detail: reason, traits: plan.traits, context: context)
        case .timedOut:
            return problem(
                .outcomeUnknown,
                detail:
                    """
                    leadership did not move within \(plan.wait.milliseconds) ms; the transfer may still \
                    complete
                    """,
                traits: plan.traits, context: context)
        }
    }
}

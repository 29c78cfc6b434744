// Errors of coordination commands: leases, locks, queues and all other state besides keys.

import Store

extension NativeAPI {
    /// Converts a rejected coordination command to a problem.
    static func problem(_ refusal: CoordinationRefusal) -> Problem {
        switch refusal {
        case .leaseNotFound(let id):
            Problem(.leaseNotFound, "there is no lease '\(id)'").with("lease", .text(id))
        case .leaseExists(let id):
            Problem(.alreadyExists, "the lease '\(id)' already exists").with("lease", .text(id))
        case .queue(let refusal): problem(refusal)
        case .barrier(let refusal): problem(refusal)
        case .task(let refusal): problem(refusal)
        case .job(let refusal): problem(refusal)
        case .participant(let refusal): problem(refusal)
        case .group(let refusal): problem(refusal)
        case .member(let refusal): problem(refusal)
        case .access(let refusal): problem(refusal)
        case .historyBounds(let minimum, let maximum):
            Problem(.invalid, "min_revisions would be \(minimum), more than max_revisions, \(maximum)").with(
                "errors", .errors([.init(field: "min_revisions", message: "is more than max_revisions")]))
        case .seat: Problem(.internal, "the outcome does not belong to the request")
        case .outcomeEvicted:
            Problem(
                .outcomeUnknown,
                "this idempotency key was used before, but its outcome was evicted to save memory; "
                    + "the request was not applied again"
            ).with("outcome", .text("expired"))
        case .full:
            Problem(
                .quotaExceeded,
                "the storage limit for leases, locks, queues and similar resources has been reached")
        }
    }
}

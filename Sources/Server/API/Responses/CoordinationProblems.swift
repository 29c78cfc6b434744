// Errors of coordination commands: leases, locks, queues and all other state besides keys.

package import Store

extension HTTPAPI {
    /// Converts a rejected coordination command to an HTTP error (`Problem`).
    package static func problem(_ rejection: CoordinationRejection) -> Problem {
        switch rejection {
        case .leaseNotFound(let id):
            Problem(.leaseNotFound, "there is no lease '\(id)'").with("lease", .text(id))
        case .leaseExists(let id):
            Problem(.alreadyExists, "the lease '\(id)' already exists").with("lease", .text(id))
        case .lockedBySession:
            Problem(.lockHeld, "a Consul session has locked the key, so it takes no ttl or other lease")
        case .queue(let rejection): problem(rejection)
        case .topic(let rejection): problem(rejection)
        case .barrier(let rejection): problem(rejection)
        case .task(let rejection): problem(rejection)
        case .job(let rejection): problem(rejection)
        case .participant(let rejection): problem(rejection)
        case .inbox(let rejection): problem(rejection)
        case .group(let rejection): problem(rejection)
        case .member(let rejection): problem(rejection)
        case .namespace(let rejection): problem(rejection)
        case .service(let rejection): problem(rejection)
        case .access(let rejection): problem(rejection)
        case .historyBounds(let minimum, let maximum):
            Problem(.invalid, "min_revisions (\(minimum)) would be more than max_revisions (\(maximum))")
                .with(
                    "errors", .errors([.init(field: "min_revisions", message: "is more than max_revisions")]))
        case .lock(.delayedKey(let key, let delay)): problem(delayedKey: key, delay)
        case .lock:
            Problem(.internal, "the store returned an outcome that does not match the type of the request")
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

// The rest of the catalogue: what went wrong with the node, or with the cluster.

extension ProblemCode {
    static let ofTheServer: [Entry] = [
        entry(
            .internal, "internal", 500, "Internal error", applied: .unknown, retry: .withIdempotencyKey,
            cause: "A defect of the server.", remedy: "Report it with the request id.",
            example: "(none known)"),
        entry(
            .notImplemented, "not_implemented", 501, "Not implemented",
            cause:
                "The method, parameter or header is known but not supported by this version. It is refused "
                + "rather than ignored, because the request would mean something else without it.",
            remedy: "Leave it out if the request is meant without it.",
            example: "curl -X PUT '$P/kv/a?ttl=30s' -d 1"),
        entry(
            .noLeader, "no_leader", 503, "No leader", retry: .safe,
            cause: "No leader was found in time. If the node lacks a quorum, its /readyz says so.",
            remedy: "Try again after Retry-After; reads with consistency=stale are answered.",
            example: "curl $P/leader"),
        entry(
            .noQuorum, "no_quorum", 503, "No quorum", retry: .safe,
            cause: "A majority of the members did not confirm in time that the leader still leads.",
            remedy: "Try again, or read with consistency=stale.", example: "curl $P/kv/a"),
        entry(
            .tooStale, "too_stale", 503, "Too stale", retry: .safe,
            cause: "This node's copy is older than max_lag, or did not reach min_revision in time.",
            remedy: "Allow more, ask another node, or add or=linearizable.",
            example: "curl '$P/kv/a?consistency=stale&max_lag=1ms'"),
        entry(
            .shuttingDown, "shutting_down", 503, "Shutting down", retry: .safe,
            cause: "The node is stopping.",
            remedy: "Use another node.", example: "curl $P/readyz"),
        entry(
            .outOfService, "out_of_service", 503, "Out of service", retry: .safe,
            cause: "The node's data differ from the cluster's, so it serves only diagnostics.",
            remedy: "Use another node. The detail and parley doctor say how to repair this one.",
            example: "(a replica that has diverged)"),
        entry(
            .overloaded, "overloaded", 503, "Overloaded", retry: .safe,
            cause: "A bounded queue of the node is full; the request was not taken in.",
            remedy: "Try again after Retry-After, with fewer requests at a time.",
            example: "(more writes than the disk can take)"),
        entry(
            .storageFull, "storage_full", 503, "Storage full", retry: .safe,
            cause: "The disk of a node that is needed has too little room for writes.",
            remedy:
                "Delete keys and compact the history, or make the disk larger. Reads, renewals and whatever "
                + "frees room go on.", example: "curl -X PUT $P/kv/a -d 1"),
        entry(
            .forwardLoop, "forward_loop", 503, "Forward loop", retry: .safe,
            cause: "A forwarded request reached a node that does not lead either.",
            remedy: "Try again: leadership is moving.", example: "(during an election)"),
        entry(
            .outcomeUnknown, "outcome_unknown", 504, "Outcome unknown", applied: .unknown,
            retry: .withIdempotencyKey,
            cause: "The write was handed to the cluster, and time or leadership ran out before the outcome "
                + "was known. It may have happened or may yet happen.",
            remedy: "Ask GET /requests/{id} with the id of the answer; POST /requests/{id}/cancel makes the "
                + "outcome certain. With an Idempotency-Key the request can be repeated safely.",
            example: "curl -X PUT '$P/kv/a?timeout=1ms' -d 1"),
        entry(
            .versionNotSupported, "version_not_supported", 505, "HTTP version not supported",
            cause: "The request is not in HTTP/1.0 or HTTP/1.1.", remedy: "Use HTTP/1.1.",
            example: "curl --http2-prior-knowledge $P/version"),
        entry(
            .quotaExceeded, "quota_exceeded", 507, "Quota exceeded", retry: .safe,
            cause:
                "Leases, locks, queues and the like hold as many entries or bytes as a cluster takes; or the "
                + "keys under a prefix would take more than its quota: prefix and max_bytes say which.",
            remedy:
                "Let some end, or revoke, release and delete what is not needed. GET /auth/quotas has the "
                + "quotas.",
            example: "curl -X POST \"$P/leases?ttl=30s\""),
        entry(
            .memoryFull, "memory_full", 507, "Memory full", retry: .safe,
            cause:
                "A node uses nearly all the memory that it may have (--memory-limit), and every node holds "
                + "the whole store.",
            remedy: "Delete keys and compact the history, or give the nodes more memory. Reads, "
                + "renewals and whatever frees room go on.",
            example: "curl -X PUT $P/kv/a -d 1"),
    ]
}

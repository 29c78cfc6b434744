// The error catalogue's entries for node and cluster failures.

extension ProblemCode {
    static let serverErrors: [Entry] = [
        entry(
            .internal, "internal", 500, "Internal error", applied: .unknown, retry: .withIdempotencyKey,
            cause: "A bug in the server.", remedy: "Report the bug, and include the request id.",
            example: "(none known)"),
        entry(
            .notImplemented, "not_implemented", 501, "Not implemented",
            cause:
                """
                The request uses a method, parameter or header that this version does not support. It is \
                rejected because ignoring it would change the meaning of the request.
                """,
            remedy: "Remove the unsupported method, parameter or header if the request does not need it.",
            example: "curl -X CONNECT $P/kv/a"),
        entry(
            .noLeader, "no_leader", 503, "No leader", retry: .safe,
            cause:
                """
                The node knew of no Raft leader before the request timed out: an election is in progress, or \
                the node cannot reach a quorum. /readyz shows which.
                """,
            remedy: "Try again after Retry-After. Reads with consistency=stale still work.",
            example: "curl $P/leader"),
        entry(
            .noQuorum, "no_quorum", 503, "No quorum", retry: .safe,
            cause: "The leader could not confirm in time that a majority of the voters still follows it.",
            remedy: "Try again, or read with consistency=stale.", example: "curl $P/kv/a"),
        entry(
            .issuerUnavailable, "issuer_unavailable", 503, "Issuer unavailable", retry: .safe,
            cause: "The node got no usable response from an issuer, or its settings changed during a login.",
            remedy: "Try again. If it persists, parley doctor shows the cause.",
            example: "(a login with a new signing key while its issuer is down)"),
        entry(
            .namespaceUnavailable, "namespace_unavailable", 503, "Namespace unavailable", retry: .safe,
            cause:
                """
                The namespace is still being created or restored, no replica of it can be reached, or it has \
                no quorum to adopt a change of users or permissions.
                """,
            remedy: "Try again. If it persists, GET /ns/NAME and parley doctor show the cause.",
            example: "curl $P/ns/orders/kv/a"),
        entry(
            .backupUnavailable, "backup_unavailable", 503, "Backup unavailable", retry: .safe,
            cause: "A node can't read its backup location, or can't write the restored data to its disk.",
            remedy: "Fix the cause in the error's detail field. Reading a bucket needs s3:GetObject.",
            example: "curl -X POST $P/ns/orders/restore"),
        entry(
            .tooStale, "too_stale", 503, "Too stale", retry: .safe,
            cause:
                """
                This node's replica lags behind the leader by more than the request's max_lag, or did not \
                reach the request's min_revision in time.
                """,
            remedy:
                """
                Raise max_lag or timeout, use another node, or add or=linearizable to fall back to a \
                linearizable read.
                """,
            example: "curl '$P/kv/a?consistency=stale&max_lag=1ms'"),
        entry(
            .shuttingDown, "shutting_down", 503, "Shutting down", retry: .safe,
            cause: "The node is stopping.",
            remedy: "Use another node.", example: "curl $P/readyz"),
        entry(
            .outOfService, "out_of_service", 503, "Out of service", retry: .safe,
            cause:
                """
                The node's state has diverged from the majority's, or comes from a different bootstrap or \
                restore, so the node serves only diagnostics.
                """,
            remedy:
                """
                Use another node. The error's detail field and parley doctor explain how to repair this node.
                """,
            example: "(a replica that has diverged)"),
        entry(
            .overloaded, "overloaded", 503, "Overloaded", retry: .safe,
            cause: "The node has too many pending requests, so it did not accept this one.",
            remedy: "Try again after Retry-After, with fewer concurrent requests.",
            example: "(more writes than the disk can sustain)"),
        entry(
            .storageFull, "storage_full", 503, "Storage full", retry: .safe,
            cause: "A node that is needed for writes has too little free disk space.",
            remedy:
                "Delete keys and compact the history, or enlarge the disk. Reads, renewals and "
                + "requests that free space still work.", example: "curl -X PUT $P/kv/a -d 1"),
        entry(
            .forwardLoop, "forward_loop", 503, "Forward loop", retry: .safe,
            cause:
                """
                A follower forwarded the request to a node that is not the leader any more. Requests are not \
                forwarded twice.
                """,
            remedy: "Try again; the leader is changing.", example: "(during an election)"),
        entry(
            .outcomeUnknown, "outcome_unknown", 504, "Outcome unknown", applied: .unknown,
            retry: .withIdempotencyKey,
            cause: "The write was submitted to the cluster, but the request timed out or the leader "
                + "changed before the outcome was known. It may have been applied, or may still be.",
            remedy: "Call GET /requests/{id} with the id from the response; POST /requests/{id}/cancel "
                + "makes the outcome definite. A request with an Idempotency-Key can be retried "
                + "safely.",
            example: "curl -X PUT '$P/kv/a?timeout=1ms' -d 1"),
        entry(
            .versionNotSupported, "version_not_supported", 505, "HTTP version not supported",
            cause: "The request does not use HTTP/1.0 or HTTP/1.1.", remedy: "Use HTTP/1.1.",
            example: "curl --http2-prior-knowledge $P/version"),
        entry(
            .quotaExceeded, "quota_exceeded", 507, "Quota exceeded", retry: .safe,
            cause:
                """
                The cluster has reached its limit on the number or size of leases, locks, queues or similar \
                resources; or the write would exceed a key prefix's quota, given in the response fields \
                prefix and max_bytes, or its namespace's size limit; or a replica does not fit on any node.
                """,
            remedy:
                "Revoke, release or delete unused resources, or let them expire. GET /auth/quotas "
                + "lists the quotas.",
            example: "curl -X POST \"$P/leases?ttl=30s\""),
        entry(
            .memoryFull, "memory_full", 507, "Memory full", retry: .safe,
            cause:
                "A node is close to its --memory-limit. Every node keeps the whole store in memory.",
            remedy: "Delete keys and compact the history, or give the nodes more memory. Reads, renewals "
                + "and requests that free memory still work.",
            example: "curl -X PUT $P/kv/a -d 1"),
    ]
}

import Admission

// The error catalogue's entries. A test checks that their order matches the cases of ``ProblemCode``.

extension ProblemCode {
    static func entry(
        _ code: ProblemCode, _ name: String, _ status: Int, _ title: String, applied: Applied = .no,
        retry: Retry = .no, cause: String, remedy: String, example: String
    ) -> Entry {
        Entry(
            code: code, name: name, status: status, title: title, applied: applied, retry: retry,
            cause: cause, remedy: remedy, example: example)
    }

    static let requestErrors: [Entry] = [
        entry(
            .badRequest, "bad_request", 400, "Bad request",
            cause: "A parameter has an invalid value, or parts of the request conflict.",
            remedy: "See the error's detail field, which names the parameter or header.",
            example: "curl '$P/kv?prefix=a&start=b'"),
        entry(
            .crossShard, "cross_shard", 400, "Request spans shards",
            cause:
                """
                The request needs one revision or one atomic step, but concerns several shards of a \
                namespace.
                """,
            remedy:
                """
                Keep related names in one shard with the namespace's depth, or address a shard as /ns/NAME.0.
                """,
            example: "curl $P/ns/carts/diff?from=1"),
        entry(
            .badJSON, "bad_json", 400, "Bad JSON",
            cause: "The body is not a single JSON document of the shape that this path expects.",
            remedy:
                """
                The error's detail field gives the byte offset. Numbers must be exact, and member names must \
                be unique.
                """,
            example: "curl $P/messages --json '{\"to\":'"),
        entry(
            .unknownParameter, "unknown_parameter", 400, "Unknown parameter",
            cause: "This path has no such query parameter or JSON member. Unknown names are rejected, "
                + "because ignoring a misspelled condition would make a write unconditional.",
            remedy: "Use the nearest valid name, which the response suggests, or see /openapi.json.",
            example: "curl '$P/kv/a?revv=3'"),
        entry(
            .badKey, "bad_key", 400, "Bad key",
            cause:
                """
                A key must be 1 to 65433 bytes. In a path, each percent sign must be followed by two \
                hexadecimal digits.
                """,
            remedy: "Percent-encode the key once: a space is %20, and slashes need no encoding.",
            example: "curl $P/kv/"),
        entry(
            .badDuration, "bad_duration", 400, "Bad duration",
            cause:
                "A duration must be a whole number with a unit (ms, s, m or h), or without one for seconds.",
            remedy: "Write 250ms, 30s, 1h30m, 7d or 30.", example: "curl '$P/kv/a?wait=soon&after=1'"),
        entry(
            .futureRevision, "future_revision", 400, "Future revision",
            cause: "The cluster has not reached the revision in the request.",
            remedy:
                """
                If you saw that revision earlier, the cluster was restored or recreated since: read the data \
                again.
                """,
            example: "curl '$P/kv/a?rev=999999999'"),
        entry(
            .clockAhead, "clock_ahead", 400, "Clock ahead",
            cause:
                """
                The hybrid logical clock timestamp in the request is ahead of this node's clock by more than \
                max_clock_skew_ms.
                """,
            remedy:
                """
                Check the clocks of both machines. GET /clock/now reports whether this node's clock is \
                synchronized.
                """,
            example: "curl $P/clock/observe --json '{\"hlc\":\"2999-01-01T00:00:00.000Z/0000\"}'"),
        entry(
            .unauthenticated, "unauthenticated", 401, "Unauthenticated",
            cause: "The request has no credentials, or the token or password is wrong, expired or revoked.",
            remedy: "Send a token: curl -H \"Authorization: Bearer $T\", or a password: curl -u user. "
                + "/help/security explains how to get them.",
            example: "curl -H 'Authorization: Bearer nonsense' $P/auth/whoami"),
        entry(
            .permissionDenied, "permission_denied", 403, "Permission denied",
            cause: "The user is authenticated, but no role grants the permission, or a role denies it.",
            remedy: "The response fields action and resource name the missing permission. An administrator "
                + "can add the permission to a role with PUT /auth/roles/{role}.",
            example: "curl -u reader $P/kv/a -X PUT -d 1"),
        entry(
            .originDenied, "origin_denied", 403, "Origin denied",
            cause: "A browser sent a state-changing request from a web page whose origin is not allowed.",
            remedy: "Start the node with --cors-origin for that site if it should be allowed.",
            example: "curl -X PUT -H 'Origin: http://evil.example' $P/kv/a -d 1"),
        entry(
            .featureDisabled, "feature_disabled", 403, "Feature disabled",
            cause: "The feature is not enabled on this node. Fault injection needs --enable-faults, "
                + "HTTP, TCP and gRPC health checks need --check-networks, and certificates need "
                + "--secret-file.",
            remedy: "Start every node with that option. Use --enable-faults only on a test cluster.",
            example: "curl $P/faults"),
        entry(
            .encryptionNeeded, "encryption_needed", 403, "Encryption needed",
            cause: TransportPolicy.Violation.unencrypted.explanation,
            remedy: "Use https instead of http in the URL. Only probes are served without TLS.",
            example: "curl http://127.0.0.1:7071/kv/a"),
        entry(
            .certificateNeeded, "certificate_needed", 403, "Certificate needed",
            cause: TransportPolicy.Violation.noCertificate.explanation,
            remedy:
                """
                Get a certificate from the CA in --tls-client-ca and present it: curl --cert me.crt --key \
                me.key.
                """,
            example: "curl --cacert ca.crt https://127.0.0.1:7071/kv/a"),
        entry(
            .localOnly, "local_only", 403, "Local clients only",
            cause: TransportPolicy.Violation.remote.explanation,
            remedy: "Run parley auth enable on a node's machine. Only probes are served until then.",
            example: "curl http://10.0.0.1:7071/kv/a"),
        entry(
            .unprovenPeer, "unproven_peer", 403, "Unproven peer",
            cause:
                """
                Paths under /peer/ are only for traffic between nodes, and the request did not authenticate \
                as a node with the cluster key, a node certificate or the peer secret.
                """,
            remedy:
                "Start all nodes with the same --cluster-key-file, or with node certificates. Clients "
                + "should use the other paths.",
            example: "curl -X POST $P/peer/messages"),
        entry(
            .keyNotFound, "key_not_found", 404, "Key not found", cause: "There is no such key.",
            remedy: "List the keys with /kv?prefix=. A plain DELETE of an absent key succeeds.",
            example: "curl $P/kv/absent"),
        entry(
            .leaseNotFound, "lease_not_found", 404, "Lease not found",
            cause: "No lease has that id: it never existed, was revoked or has expired.",
            remedy: "Create a new lease with POST /leases?ttl=30s, and renew it before it expires.",
            example: "curl -X POST $P/leases/gone/renew"),
        entry(
            .requestNotFound, "request_not_found", 404, "Request not found",
            cause: "No request with that idempotency key was applied within the last day.",
            remedy: "Send the request with that idempotency key; the request will be applied only once.",
            example: "curl $P/requests/key:never-used"),
        entry(
            .queueNotFound, "queue_not_found", 404, "Queue not found",
            cause: "No queue has that name. A queue is created by its first message, or by PUT.",
            remedy: "List the queues with /queues, or create the queue: curl -X PUT $P/queues/mail",
            example: "curl -X POST $P/queues/absent/receive"),
        entry(
            .topicNotFound, "topic_not_found", 404, "Topic not found",
            cause:
                "No topic has that name. A topic is created by its first message or subscriber, or by PUT.",
            remedy: "List the topics with /topics, or create the topic: curl -X PUT $P/topics/orders",
            example: "curl $P/topics/absent"),
        entry(
            .subscriberNotFound, "subscriber_not_found", 404, "Subscriber not found",
            cause: "The topic has no subscriber of that name: it was never created, or was deleted.",
            remedy: "Create it: curl -X PUT $P/topics/orders/subscribers/billing",
            example: "curl $P/topics/orders -d one; curl $P/topics/orders/subscribers/absent"),
        entry(
            .taskNotFound, "task_not_found", 404, "Task not found",
            cause: "No task has that id. Completed tasks are removed after an hour, and failed or "
                + "cancelled ones after a week, or earlier if many "
                + "others finish.",
            remedy: "List the tasks with /tasks.",
            example: "curl $P/tasks/t-999999999"),
        entry(
            .workerNotFound, "worker_not_found", 404, "Worker not found",
            cause: "No worker is registered under that name, or its lease has ended.",
            remedy: "Register the worker: curl -X PUT '$P/workers/w1?ttl=30s'",
            example: "curl -X DELETE $P/workers/nobody"),
        entry(
            .scheduleNotFound, "schedule_not_found", 404, "Schedule not found",
            cause: "No schedule has that name.", remedy: "List the schedules with /schedules.",
            example: "curl $P/schedules/absent"),
        entry(
            .jobNotFound, "job_not_found", 404, "Job not found",
            cause: "No job has that id. Finished jobs are removed after an hour, or earlier if many "
                + "others finish.",
            remedy: "List the jobs with /jobs.", example: "curl $P/jobs/j-999999999"),
        entry(
            .partNotFound, "part_not_found", 404, "Part not found",
            cause: "The job has no part with that number. Parts are numbered from 0.",
            remedy: "Use the part number that the claim returned.",
            example: "curl -X POST '$P/jobs/j-12/parts/99?token=13' -d 1"),
        entry(
            .groupNotFound, "group_not_found", 404, "Group not found",
            cause: "No group has that name: it was never created, or was deleted.",
            remedy:
                "List the groups with /groups, or create the group: curl -X PUT '$P/groups/g?partitions=64'",
            example: "curl -X POST '$P/groups/absent/join?worker=w1'"),
        entry(
            .notAMember, "not_a_member", 404, "Not a member",
            cause:
                """
                The worker has not joined the consumer group, or was evicted because it sent no request \
                within its ttl or did not release a revoked partition in time. It owns no partitions.
                """,
            remedy:
                """
                Stop all work on the worker's partitions, then join: curl -X POST \
                '$P/groups/g/join?worker=w1'
                """,
            example: "curl -X POST '$P/groups/g/sync?worker=stranger&generation=1'"),
        entry(
            .memberFenced, "member_fenced", 409, "Member fenced",
            cause:
                """
                Another process has joined the consumer group under the same worker name, so this process \
                has lost its partitions and its fencing tokens are stale. Once a name was taken over, a sync \
                without its lease is rejected too.
                """,
            remedy: "Stop all work and do not join again. Give each process a unique name.",
            example: "curl '$P/groups/g/assignment?worker=w1&lease=l-old'"),
        entry(
            .participantNotFound, "participant_not_found", 404, "Participant not found",
            cause:
                """
                No node or participant (a client registered to receive messages) has that name. A \
                participant is removed when its lease ends.
                """,
            remedy: "Register the participant: curl -X PUT '$P/participants/a?ttl=30s'",
            example: "curl $P/inbox/nobody"),
        entry(
            .barrierNotFound, "barrier_not_found", 404, "Barrier not found",
            cause: "No barrier has that name: it never existed, was deleted or has expired.",
            remedy: "Create the barrier with PUT, or pass parties= when arriving.",
            example: "curl -X POST '$P/barriers/absent/arrive?member=w1'"),
        entry(
            .instanceNotFound, "instance_not_found", 404, "Instance not found",
            cause: "The instance was never registered, or was deregistered by a client or a failing check.",
            remedy: "Register the instance again with PUT /services/{service}/{instance}.",
            example: "curl $P/services/web/absent"),
        entry(
            .checkNotFound, "check_not_found", 404, "Check not found",
            cause: "The instance has no check with that id, or no TTL check.",
            remedy: "Read the instance to see its checks, or register it with a check that has ttl_ms.",
            example: "curl -X POST '$P/services/web/web-1/pass?check=absent'"),
        entry(
            .lockNotFound, "lock_not_found", 404, "Lock not found",
            cause: "The lock has no holder and no waiters, so it cannot be forcibly released.",
            remedy: "List the held locks with /locks. Locks need not be created; just acquire one.",
            example: "curl -X DELETE $P/locks/free"),
        entry(
            .semaphoreNotFound, "semaphore_not_found", 404, "Semaphore not found",
            cause: "No semaphore has that name: it was never created, or was deleted.",
            remedy: "Create the semaphore with PUT /semaphores/{name}?permits=5.",
            example: "curl -X POST $P/semaphores/none/acquire"),
        entry(
            .noLeaderElected, "no_leader_elected", 404, "No leader elected",
            cause: "No client currently leads the named election. This is unrelated to the Raft leader.",
            remedy: "Campaign, or try again later.", example: "curl $P/elections/none"),
        entry(
            .memberNotFound, "member_not_found", 404, "Member not found",
            cause: "No member of the cluster has that name.", remedy: "List the members with /members.",
            example: "curl $P/members/nobody"),
        entry(
            .namespaceNotFound, "namespace_not_found", 404, "Namespace not found",
            cause: "No namespace has that name. It was never created, or has been deleted.",
            remedy: "List the namespaces with /ns, or create one with PUT /ns/NAME.",
            example: "curl $P/ns/nowhere/kv/a"),
        entry(
            .faultNotFound, "fault_not_found", 404, "Fault not found",
            cause:
                """
                This node has no injected fault with that id: it has expired, was removed or never existed.
                """,
            remedy: "List the faults with /faults. DELETE /faults removes all of them on every node.",
            example: "curl -X DELETE $P/faults/n1-1"),
        entry(
            .snapshotNotFound, "snapshot_not_found", 404, "Snapshot not found",
            cause:
                """
                This node has no snapshot with that name. Snapshots are local to each node, which keeps only \
                the two newest.
                """,
            remedy: "List the snapshots with GET /snapshots. GET /snapshots/latest creates one if necessary.",
            example: "curl $P/snapshots/1-1"),
        entry(
            .backupNotFound, "backup_not_found", 404, "Backup not found",
            cause: "The backups do not have the namespace, or do not reach the requested time.",
            remedy: "parley backup list LOCATION shows the namespaces and the times that can be restored.",
            example: "curl -X POST $P/ns/unknown/restore"),
        entry(
            .restoreNotFound, "restore_not_found", 404, "Restore not found",
            cause: "No restore or recovery of this namespace is known.",
            remedy: "Start one with POST /ns/NAME/restore.", example: "curl $P/ns/unknown/restore"),
        entry(
            .eventNotFound, "event_not_found", 404, "Event not found",
            cause:
                "This node has no event with that id: it has not arrived yet, has expired, or never existed.",
            remedy: "List the events with /events, or query the node that published the event.",
            example: "curl $P/events/1-18f2a-7"),
        entry(
            .messageNotFound, "message_not_found", 404, "Message not found",
            cause:
                """
                This node did not send a message with that id, or no longer has its record; or POST \
                /participants/{name}/step names a message that is not in the inbox; or a topic has no such \
                offset.
                """,
            remedy: "Query the node that accepted the message; the Parley-Node header of the response to "
                + "the send names that node. GET /inbox/{participant} lists an inbox.",
            example: "curl $P/messages/01JDABCDEFGHJKMNPQRSTVWXYZ"),
        entry(
            .userNotFound, "user_not_found", 404, "User not found", cause: "No user has that name.",
            remedy: "List the users with /auth/users.", example: "curl $P/auth/users/nobody"),
        entry(
            .roleNotFound, "role_not_found", 404, "Role not found", cause: "No role has that name.",
            remedy: "List the roles with /auth/roles, or create the role with PUT /auth/roles/{role}.",
            example: "curl $P/auth/roles/none"),
        entry(
            .issuerNotFound, "issuer_not_found", 404, "Issuer not found", cause: "No issuer has that name.",
            remedy: "List the issuers with /auth/issuers.", example: "curl $P/auth/issuers/none"),
        entry(
            .bindingNotFound, "binding_not_found", 404, "Binding not found",
            cause: "No binding has that name.",
            remedy: "List the bindings with /auth/bindings.", example: "curl $P/auth/bindings/none"),
        entry(
            .tokenNotFound, "token_not_found", 404, "Token not found",
            cause: "No token has that id, or it has expired, was revoked or belongs to another user.",
            remedy: "List the tokens with /auth/tokens.", example: "curl $P/auth/tokens/none"),
        entry(
            .limitNotFound, "limit_not_found", 404, "Limit not found",
            cause: "The user has no rate limits of its own, or the prefix has no quota.",
            remedy: "List them with /auth/limits or /auth/quotas.", example: "curl $P/auth/limits/none"),
        entry(
            .noSuchRoute, "no_such_route", 404, "No such route",
            cause:
                "No route matches the path. Paths are not normalised: dots and repeated slashes are "
                + "kept.",
            remedy: "See / for examples and /openapi.json for all paths.", example: "curl $P/keys"),
        entry(
            .methodNotAllowed, "method_not_allowed", 405, "Method not allowed",
            cause: "The path exists, but not for that method.", remedy: "The Allow header lists the methods.",
            example: "curl -X POST $P/health"),
        entry(
            .requestTimeout, "request_timeout", 408, "Request timeout", retry: .safe,
            cause: "The complete request did not arrive in time, so it was not processed.",
            remedy: "Send the request again on a new connection.",
            example: "(a client that stalls in the middle of a request)"),
    ]
}

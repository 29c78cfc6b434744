// The texts of the catalogue. The order is that of the cases of ``ProblemCode``, which a test holds.

extension ProblemCode {
    static func entry(
        _ code: ProblemCode, _ name: String, _ status: Int, _ title: String, applied: Applied = .no,
        retry: Retry = .no, cause: String, remedy: String, example: String
    ) -> Entry {
        Entry(
            code: code, name: name, status: status, title: title, applied: applied, retry: retry,
            cause: cause, remedy: remedy, example: example)
    }

    static let ofTheRequest: [Entry] = [
        entry(
            .badRequest, "bad_request", 400, "Bad request",
            cause: "The request contradicts itself or a parameter has a value that it can't have.",
            remedy: "Read the detail: it names the parameter or the header.",
            example: "curl '$P/kv?prefix=a&start=b'"),
        entry(
            .badJSON, "bad_json", 400, "Bad JSON",
            cause: "The body is not one JSON document of the shape that this path takes.",
            remedy: "The detail gives the offset in bytes. Numbers are exact, names are not repeated.",
            example: "curl $P/messages --json '{\"to\":'"),
        entry(
            .unknownParameter, "unknown_parameter", 400, "Unknown parameter",
            cause: "A query parameter or JSON member does not exist here. Nothing is ignored, because a "
                + "condition with a typing error would be no condition.",
            remedy: "Use the nearest valid name, which the answer gives, or see /openapi.json.",
            example: "curl '$P/kv/a?revv=3'"),
        entry(
            .badKey, "bad_key", 400, "Bad key",
            cause: "A key has 1 to 4096 bytes; in a path each percent sign leads two hexadecimal digits.",
            remedy: "Percent-encode the key once: space is %20, slash may stay.",
            example: "curl $P/kv/"),
        entry(
            .badDuration, "bad_duration", 400, "Bad duration",
            cause: "A length of time is a whole number with ms, s, m or h, or alone for seconds.",
            remedy: "Write 250ms, 30s, 1h30m, 7d or 30.", example: "curl '$P/kv/a?wait=soon&after=1'"),
        entry(
            .futureRevision, "future_revision", 400, "Future revision",
            cause: "The cluster has never come to the revision that the request names.",
            remedy: "It was restored or built anew since you saw that revision: read again what you need.",
            example: "curl '$P/kv/a?rev=999999999'"),
        entry(
            .clockAhead, "clock_ahead", 400, "Clock ahead",
            cause: "The time is too far ahead of this node's clock; max_clock_skew_ms is what is allowed.",
            remedy:
                "Look at the clocks of both machines; GET /clock/now tells whether this one is synchronized.",
            example: "curl $P/clock/observe --json '{\"hlc\":\"2999-01-01T00:00:00.000Z/0000\"}'"),
        entry(
            .unauthenticated, "unauthenticated", 401, "Unauthenticated",
            cause: "The request says nothing of who sends it, or the token or the password is wrong, or has "
                + "ended.",
            remedy: "Send a token: curl -H \"Authorization: Bearer $T\", or a password: curl -u user. "
                + "/help/security tells how to get them.",
            example: "curl -H 'Authorization: Bearer nonsense' $P/auth/whoami"),
        entry(
            .permissionDenied, "permission_denied", 403, "Permission denied",
            cause: "It is known who asks, and none of the user's roles gives that right, or one denies it.",
            remedy: "action and resource say what is missing; an administrator gives it to a role with PUT "
                + "/auth/roles/{role}.",
            example: "curl -u reader $P/kv/a -X PUT -d 1"),
        entry(
            .originDenied, "origin_denied", 403, "Origin denied",
            cause: "A web page of another site sent a request that changes something.",
            remedy: "Start the node with --cors-origin for that site if it should be allowed.",
            example: "curl -X PUT -H 'Origin: http://evil.example' $P/kv/a -d 1"),
        entry(
            .featureDisabled, "feature_disabled", 403, "Feature disabled",
            cause: "The node was started without it: faults need --enable-faults.",
            remedy: "Start every node with --enable-faults, on clusters that are there to be tried.",
            example: "curl $P/faults"),
        entry(
            .encryptionNeeded, "encryption_needed", 403, "Encryption needed",
            cause: "The node was started with --tls-cert, and the request came in plain text.",
            remedy: "Write https instead of http in the URL. Only probes are answered in plain text.",
            example: "curl http://127.0.0.1:7071/kv/a"),
        entry(
            .certificateNeeded, "certificate_needed", 403, "Certificate needed",
            cause: "The node was started with --tls-client-ca, and the client has shown no certificate.",
            remedy: "Have one made by that authority, and show it: curl --cert me.crt --key me.key.",
            example: "curl --cacert ca.crt https://127.0.0.1:7071/kv/a"),
        entry(
            .unprovenPeer, "unproven_peer", 403, "Unproven peer",
            cause:
                "Paths under /peer/ are for the cluster's nodes, and the request has no credentials of one: "
                + "the cluster key, a node's certificate, or the peer secret.",
            remedy:
                "Start all nodes with the same --cluster-key-file, or with certificates for nodes. Clients "
                + "use the other paths.",
            example: "curl -X POST $P/peer/messages"),
        entry(
            .keyNotFound, "key_not_found", 404, "Key not found", cause: "There is no such key.",
            remedy: "List what there is with /kv?prefix=. A plain DELETE of an absent key succeeds.",
            example: "curl $P/kv/absent"),
        entry(
            .leaseNotFound, "lease_not_found", 404, "Lease not found",
            cause: "No lease has that id: there never was one, it was revoked, or its time ran out.",
            remedy: "Ask for a new one with POST /leases?ttl=30s, and renew it within that time.",
            example: "curl -X POST $P/leases/gone/renew"),
        entry(
            .requestNotFound, "request_not_found", 404, "Request not found",
            cause: "No request with that idempotency key was carried out, or it was longer than a day ago.",
            remedy: "Send the request with the key: it will be carried out once.",
            example: "curl $P/requests/key:never-used"),
        entry(
            .queueNotFound, "queue_not_found", 404, "Queue not found",
            cause: "No queue has that name. The first message that is sent to one makes it, and so does PUT.",
            remedy: "List the queues with /queues, or make it: curl -X PUT $P/queues/mail",
            example: "curl -X POST $P/queues/absent/receive"),
        entry(
            .taskNotFound, "task_not_found", 404, "Task not found",
            cause: "No task has that id: there never was one, or it was finished over an hour ago, or many "
                + "others were since, and it was forgotten.",
            remedy: "List the tasks that are known with /tasks.",
            example: "curl $P/tasks/t-999999999"),
        entry(
            .workerNotFound, "worker_not_found", 404, "Worker not found",
            cause: "No worker has made itself known by that name, or its lease has ended.",
            remedy: "Register it: curl -X PUT '$P/workers/w1?ttl=30s'",
            example: "curl -X DELETE $P/workers/nobody"),
        entry(
            .scheduleNotFound, "schedule_not_found", 404, "Schedule not found",
            cause: "No schedule has that name.", remedy: "List the schedules with /schedules.",
            example: "curl $P/schedules/absent"),
        entry(
            .jobNotFound, "job_not_found", 404, "Job not found",
            cause: "No job has that id: there never was one, or it was finished over an hour ago, or many "
                + "others were since, and it was forgotten.",
            remedy: "List the jobs that are known with /jobs.", example: "curl $P/jobs/j-999999999"),
        entry(
            .partNotFound, "part_not_found", 404, "Part not found",
            cause: "The parts of a job are numbered from 0, and it has fewer than that.",
            remedy: "Use the number that the claim gave.",
            example: "curl -X POST '$P/jobs/j-12/parts/99?token=13' -d 1"),
        entry(
            .groupNotFound, "group_not_found", 404, "Group not found",
            cause: "No group has that name: it was never made, or deleted.",
            remedy: "List the groups with /groups, or make it: curl -X PUT '$P/groups/g?partitions=64'",
            example: "curl -X POST '$P/groups/absent/join?worker=w1'"),
        entry(
            .notAMember, "not_a_member", 404, "Not a member",
            cause: "The worker has not joined the group, or its lease has ended: it was silent for its ttl, "
                + "or did not acknowledge in time that it had given partitions up. It owns nothing.",
            remedy: "Stop all work on its partitions, then join: curl -X POST '$P/groups/g/join?worker=w1'",
            example: "curl -X POST '$P/groups/g/sync?worker=stranger&generation=1'"),
        entry(
            .memberFenced, "member_fenced", 409, "Member fenced",
            cause: "Another process has joined the group under this member's name, and has new tokens.",
            remedy: "Stop all work and do not join again. Give each process a name of its own.",
            example: "curl '$P/groups/g/assignment?worker=w1&lease=l-old'"),
        entry(
            .participantNotFound, "participant_not_found", 404, "Participant not found",
            cause: "No participant has made itself known by that name, or its lease has ended; nor is a node "
                + "called so.",
            remedy: "Register it: curl -X PUT '$P/participants/a?ttl=30s'",
            example: "curl $P/inbox/nobody"),
        entry(
            .barrierNotFound, "barrier_not_found", 404, "Barrier not found",
            cause: "No barrier has that name: there never was one, it was deleted, or its ttl ran out.",
            remedy: "Make it with PUT, or say parties= when arriving.",
            example: "curl -X POST '$P/barriers/absent/arrive?member=w1'"),
        entry(
            .lockNotFound, "lock_not_found", 404, "Lock not found",
            cause: "Nobody holds that lock, nor waits for it, so there is nothing to break.",
            remedy: "List the locks that are held with /locks. A lock need not be made: acquire it.",
            example: "curl -X DELETE $P/locks/free"),
        entry(
            .semaphoreNotFound, "semaphore_not_found", 404, "Semaphore not found",
            cause: "No semaphore has that name: it was never made, or deleted.",
            remedy: "Make it with PUT /semaphores/{name}?permits=5.",
            example: "curl -X POST $P/semaphores/none/acquire"),
        entry(
            .noLeaderElected, "no_leader_elected", 404, "No leader elected",
            cause: "Nobody leads in that election now.",
            remedy: "Campaign, or ask again.", example: "curl $P/elections/none"),
        entry(
            .memberNotFound, "member_not_found", 404, "Member not found",
            cause: "No member of the cluster has that name.", remedy: "List the members with /members.",
            example: "curl $P/members/nobody"),
        entry(
            .faultNotFound, "fault_not_found", 404, "Fault not found",
            cause: "No fault has that id here: it has healed, or was never set.",
            remedy: "List the faults with /faults; DELETE /faults ends all of them, on every node.",
            example: "curl -X DELETE $P/faults/n1-1"),
        entry(
            .snapshotNotFound, "snapshot_not_found", 404, "Snapshot not found",
            cause: "This node has no snapshot with that name: only the newest two are kept, and each node "
                + "has its own.",
            remedy: "List them with GET /snapshots; GET /snapshots/latest makes one if need be.",
            example: "curl $P/snapshots/1-1"),
        entry(
            .eventNotFound, "event_not_found", 404, "Event not found",
            cause: "No event has that id on this node: it has not come yet, was forgotten, or never was.",
            remedy: "List the events with /events; ask the node that published it.",
            example: "curl $P/events/1-18f2a-7"),
        entry(
            .messageNotFound, "message_not_found", 404, "Message not found",
            cause: "This node has sent no message with that id, or has forgotten it. To a step: no message "
                + "with that id waits in the inbox.",
            remedy: "Ask the node that was given the message: its answer's Parley-Node names it. What waits "
                + "is in GET /inbox/{participant}.",
            example: "curl $P/messages/01JDABCDEFGHJKMNPQRSTVWXYZ"),
        entry(
            .userNotFound, "user_not_found", 404, "User not found", cause: "No user has that name.",
            remedy: "List the users with /auth/users.", example: "curl $P/auth/users/nobody"),
        entry(
            .roleNotFound, "role_not_found", 404, "Role not found", cause: "No role has that name.",
            remedy: "List the roles with /auth/roles, or make it with PUT /auth/roles/{role}.",
            example: "curl $P/auth/roles/none"),
        entry(
            .tokenNotFound, "token_not_found", 404, "Token not found",
            cause: "No token has that id, or it has ended, or it is somebody else's.",
            remedy: "List the tokens with /auth/tokens.", example: "curl $P/auth/tokens/none"),
        entry(
            .noSuchRoute, "no_such_route", 404, "No such route",
            cause:
                "Nothing is served at that path. Paths are taken as they are: no dots or slashes "
                + "are removed.",
            remedy: "See / for examples and /openapi.json for all paths.", example: "curl $P/keys"),
        entry(
            .methodNotAllowed, "method_not_allowed", 405, "Method not allowed",
            cause: "The path exists, but not for that method.", remedy: "The Allow header lists the methods.",
            example: "curl -X POST $P/health"),
        entry(
            .requestTimeout, "request_timeout", 408, "Request timeout", retry: .safe,
            cause: "The request did not arrive whole in time, so it was not looked at.",
            remedy: "Send it again on a new connection.", example: "(a client that stops half way)"),
    ]

    static let ofTheState: [Entry] = [
        entry(
            .alreadyExists, "already_exists", 409, "Already exists",
            cause: "An import with mode=create met a key that is there.",
            remedy: "Use mode=upsert to overwrite.",
            example: "curl '$P/kv?mode=create' -d '{\"key\":\"a\",\"value\":\"1\"}'"),
        entry(
            .lockHeld, "lock_held", 409, "Lock held",
            cause:
                "Others hold the lock, or are to get it first; holder tells who, queue_position the place.",
            remedy: "Wait for it with wait=30s, or try again after Retry-After.",
            example: "curl -X POST '$P/locks/deploy/acquire?owner=b'"),
        entry(
            .electionLost, "election_lost", 409, "Election lost",
            cause: "The candidate was not elected within wait; elected tells who leads.",
            remedy: "Campaign again with a longer wait, or follow the leader.",
            example: "curl -X POST '$P/elections/scheduler/campaign?candidate=b'"),
        entry(
            .noPermits, "no_permits", 409, "No permits",
            cause: "Fewer permits are free than were asked for, or others wait for theirs.",
            remedy: "Wait with wait=30s, or try again after Retry-After.",
            example: "curl -X POST $P/semaphores/gpu/acquire"),
        entry(
            .notHolder, "not_holder", 409, "Not the holder",
            cause:
                "It is not held with that token: the lease expired, it was given back or taken away, or the "
                + "token is that of something else.",
            remedy: "Stop what needs it, and acquire it again.",
            example: "curl -X POST '$P/locks/deploy/renew?token=1'"),
        entry(
            .transferRefused, "transfer_refused", 409, "Transfer refused",
            cause:
                "The member can't take over now: it lags, it has no vote, or another transfer is under way.",
            remedy: "Look at lag_entries in /members and try again, or name another member.",
            example: "curl -X POST '$P/leader/transfer?to=n3'"),
        entry(
            .receiptExpired, "receipt_expired", 409, "Receipt expired",
            cause: "The message was acknowledged or given back already, it is gone, or its visibility ran "
                + "out, so that another consumer may have it.",
            remedy: "Drop the message: it comes again, with another receipt. Take a longer visibility, or "
                + "extend it in time.",
            example: "curl -X POST '$P/queues/mail/ack?receipt=1-2'"),
        entry(
            .queueNotEmpty, "queue_not_empty", 409, "Queue not empty",
            cause: "The order of a queue can't be changed while it has messages.",
            remedy: "Receive them all, or delete them: curl -X DELETE $P/queues/mail/messages",
            example: "curl $P/queues/mail -d 1; "
                + "curl -X PUT $P/queues/mail --json '{\"order\":\"priority\"}'"),
        entry(
            .unsafeMembership, "unsafe_membership", 409, "Unsafe membership",
            cause:
                "Of those that would be left to decide, too few can be reached now: nobody could write.",
            remedy: "Start the members that are away, or let new ones join first. If most are lost for good, "
                + "see parley recover.",
            example: "curl -X DELETE $P/members/n2"),
        entry(
            .groupNotEmpty, "group_not_empty", 409, "Group not empty",
            cause: "The number of partitions says which of them a key belongs to, so it can't change under "
                + "members that own them.",
            remedy: "Let all members leave first, or make another group.",
            example: "curl -X POST '$P/groups/g/join?worker=w1'; curl -X PUT '$P/groups/g?partitions=7'"),
        entry(
            .taskFinished, "task_finished", 409, "Task finished",
            cause: "What is done, given up or called off stays so, and can't be called off.",
            remedy: "Look what became of it with /tasks/{id}.",
            example: "curl -X DELETE $P/tasks/t-12"),
        entry(
            .jobFinished, "job_finished", 409, "Job finished",
            cause: "As many parts as its quorum asks for are done, or it failed or was called off: what is "
                + "left of it is not wanted any more.",
            remedy: "Stop working on it, and look what came of it with /jobs/{id}.",
            example: "curl -X POST '$P/jobs/j-12/parts/claim?worker=w1'"),
        entry(
            .partDone, "part_done", 409, "Part done",
            cause: "Somebody else, who had the same part, was first: that result stays.",
            remedy: "Nothing: claim another part.",
            example: "curl -X POST '$P/jobs/j-12/parts/0?token=13' -d 1"),
        entry(
            .barrierBroken, "barrier_broken", 409, "Barrier broken",
            cause: "Not all parties of this generation will arrive: the lease of one ended, or the barrier "
                + "was reset or deleted.",
            remedy: "Agree on what to do, then one party resets it: POST /barriers/{name}/reset",
            example: "curl -X POST '$P/barriers/b/arrive?member=w1&parties=2&wait=60s' & "
                + "curl -X POST $P/barriers/b/reset"),
        entry(
            .otherGeneration, "other_generation", 409, "Other generation",
            cause: "The barrier, or the member of a group, is at another generation than the one that was "
                + "named.",
            remedy: "The answer tells which. At a barrier the current one is meant without generation=; a "
                + "member of a group looks at its assignment before it acknowledges.",
            example: "curl -X POST '$P/barriers/b/arrive?member=w1&parties=2&generation=9'"),
        entry(
            .notArrived, "not_arrived", 409, "Not arrived",
            cause: "Only who has arrived at a barrier can leave it.",
            remedy: "Arrive first, with the same member.",
            example: "curl -X POST '$P/barriers/b/leave?member=stranger'"),
        entry(
            .requestCancelled, "request_cancelled", 409, "Request cancelled",
            cause: "The request was cancelled before it was carried out.",
            remedy: "Send it with another idempotency key if it is wanted after all.",
            example: "curl -X POST $P/requests/key:k1/cancel; "
                + "curl -X PUT -H 'Idempotency-Key: k1' $P/kv/a -d 1"),
        entry(
            .roleInUse, "role_in_use", 409, "Role in use",
            cause: "A user has the role, whom user names; or it is the role admin, which always stays as it "
                + "is.",
            remedy: "Take the role from its users first.", example: "curl -X DELETE $P/auth/roles/admin"),
        entry(
            .lastAdministrator, "last_administrator", 409, "Last administrator",
            cause: "Afterwards no user with the role admin would have a password or a token without an end: "
                + "nobody could manage users any more.",
            remedy: "Give the role and a password to another user first.",
            example: "curl -X DELETE $P/auth/users/root"),
        entry(
            .noAdministrator, "no_administrator", 409, "No administrator",
            cause: "There are no users yet, and the first one has to be an administrator.",
            remedy: "Make one, and keep the token that it tells: curl -X POST $P/auth/bootstrap",
            example: "curl -X PUT '$P/auth?enabled=true'"),
        entry(
            .upgradeUnfinished, "upgrade_unfinished", 409, "Upgrade unfinished", retry: .safe,
            cause:
                "Some node runs a release that does not know what is asked for, or has not been seen since "
                + "the start.",
            remedy: "GET /cluster names in level_waits_for who is missing. Try again afterwards.",
            example: "curl -X POST $P/auth/bootstrap"),
        entry(
            .compacted, "compacted", 410, "Compacted",
            cause: "History before compact_revision was dropped.",
            remedy: "Read the current state and go on from its revision.", example: "curl '$P/kv/a?rev=1'"),
        entry(
            .stateForgotten, "state_forgotten", 410, "State forgotten",
            cause: "A participant's home keeps the newest 100 of its states, and not those from before it "
                + "became the home or was restarted.",
            remedy: "Ask for since, or a later time, from all participants.",
            example: "curl '$P/participants/a/state?at=2026-01-01T00:00:00Z'"),
        entry(
            .lengthRequired, "length_required", 411, "Length required",
            cause: "A value is needed and the request has no body, not even an empty one.",
            remedy: "Send -d '' or Content-Length: 0 to store an empty value.", example: "curl -X PUT $P/kv/a"
        ),
        entry(
            .preconditionFailed, "precondition_failed", 412, "Precondition failed",
            cause: "The key is not at the revision that If-Match or if_rev names, or it exists although it "
                + "should not, or the other way round.",
            remedy: "Read the key again and decide anew; current_revision says where it is.",
            example: "curl -X PUT -H 'If-Match: \"1\"' $P/kv/a -d 2"),
        entry(
            .txnFailed, "txn_failed", 412, "Transaction failed",
            cause:
                "The guards of a transaction do not all hold, and it has no else; failed_guards lists them.",
            remedy:
                "Read what it depends on again and decide anew, or say with else what is to be done then.",
            example: "curl $P/txn --json '{\"if\":[{\"key\":\"a\",\"revision\":1}],\"then\":[]}'"),
        entry(
            .fenceStale, "fence_stale", 412, "Fence stale",
            cause:
                "What the fencing token is of is not held with it any more. A fenced write changed nothing.",
            remedy: "Stop, or acquire it again: its holder may have gone on from what you last saw.",
            example: "curl '$P/locks/deploy/check?token=1'"),
        entry(
            .contentTooLarge, "content_too_large", 413, "Content too large",
            cause: "A body or value is over its limit: values have up to 1.5 MiB.",
            remedy: "Split it. The limits are in /info.", example: "curl -T big.iso $P/kv/big"),
        entry(
            .uriTooLong, "uri_too_long", 414, "URI too long", cause: "The request line is over 8 KiB.",
            remedy: "Use a shorter key or fewer parameters.", example: "(a key of 9,000 letters)"),
        entry(
            .unsupportedMediaType, "unsupported_media_type", 415, "Unsupported media type",
            cause: "The body is compressed or in a form that this path does not take.",
            remedy: "Send it as it is; for JSON use curl --json.",
            example: "curl -X PUT -H 'Content-Encoding: gzip' $P/kv/a -d 1"),
        entry(
            .expectationFailed, "expectation_failed", 417, "Expectation failed",
            cause: "The Expect header asks for something other than 100-continue.",
            remedy: "Leave it out.", example: "curl -H 'Expect: miracles' $P/version"),
        entry(
            .notLeader, "not_leader", 421, "Not the leader", retry: .safe,
            cause: "This node does not lead and forward=never forbids it to pass the request on.",
            remedy: "Send it to leader_url.", example: "curl -X PUT '$P/kv/a?forward=never' -d 1"),
        entry(
            .misdirectedHost, "misdirected_host", 421, "Misdirected host",
            cause: "The Host header names a host that is not in the list of this node.",
            remedy: "Use the advertised URL, or start the node with --allow-host.",
            example: "curl -H 'Host: evil.example' $P/version"),
        entry(
            .idempotencyKeyReused, "idempotency_key_reused", 422, "Idempotency key reused",
            cause: "A request with that key differed from this one in method, path, query or body.",
            remedy: "Use a new key for each request, and the same one only to repeat it.",
            example: "curl -X PUT -H 'Idempotency-Key: k' $P/kv/a -d 1; "
                + "curl -X PUT -H 'Idempotency-Key: k' $P/kv/a -d 2"),
        entry(
            .invalid, "invalid", 422, "Invalid",
            cause: "The request is well formed but a field can't be accepted; errors lists them.",
            remedy: "Correct the fields that errors names.", example: "curl -X POST '$P/kv/text?op=incr'"),
        entry(
            .circularDependency, "circular_dependency", 422, "Circular dependency",
            cause: "Each of these tasks comes after the next one, and the last after the first.",
            remedy: "Take one of the names in circle out of another one's after; nothing was added.",
            example: "curl $P/tasks --json "
                + "'{\"tasks\":[{\"kind\":\"k\",\"name\":\"a\",\"after\":[\"a\"]}]}'"),
        entry(
            .neverFires, "never_fires", 422, "Never fires",
            cause: "The times of the schedule never come, as in 30 February.",
            remedy: "Name a day that there is.",
            example: "curl -X PUT $P/schedules/s --json '{\"cron\":\"0 0 30 2 *\",\"task\":{\"kind\":\"k\"}}'"
        ),
        entry(
            .unsuitedResult, "unsuited_result", 422, "Unsuited result",
            cause: "The job combines results in a way that this one does not suit, as a text for a sum. The "
                + "part stays claimed.",
            remedy: "Send a result of the kind that the detail names, with the same token.",
            example: "curl -X POST '$P/jobs/j-12/parts/0?token=13' -d '\"text\"'"),
        entry(
            .rateLimited, "rate_limited", 429, "Too many requests", retry: .safe,
            cause: "You have reached a limit, which the answer names, or too many requests of this kind are "
                + "under way.",
            remedy: "Wait as long as Retry-After says. GET /auth/limits has the limits.",
            example: "(more requests a second than PUT /auth/limits/{user} allows)"),
        entry(
            .queueFull, "queue_full", 429, "Queue full", retry: .safe,
            cause: "The queue, or the recipient's inbox, has as many messages as it takes.",
            remedy: "Let messages be received, then send again; max_length is the limit of a queue.",
            example: "curl $P/messages/n2 -d hello"),
        entry(
            .tooManyWatchers, "too_many_watchers", 429, "Too many watchers", retry: .safe,
            cause: "The node serves as many watches as it takes: 20,000, and 10,000 of locks and elections.",
            remedy: "Watch on another node, or put several ranges into one stream with POST /watch.",
            example: "(20,001 watches)"),
        entry(
            .slowConsumer, "slow_consumer", 429, "Slow consumer", retry: .safe,
            cause: "A stream ended because its client left more unread than may be kept for it.",
            remedy: "Take the stream up again behind the last revision that came: nothing is lost.",
            example: "(a watch that is not read)"),
        entry(
            .tooManyWaiters, "too_many_waiters", 429, "Too many waiters", retry: .safe,
            cause: "As many requests wait for this already as may.", remedy: "Try again later.",
            example: "(10,001 candidates)"),
        entry(
            .tooManyFaults, "too_many_faults", 429, "Too many faults", retry: .safe,
            cause: "256 faults act already.",
            remedy: "End some with DELETE /faults/{id}, or wait until they heal by themselves.",
            example: "(the 257th fault)"),
        entry(
            .fieldsTooLarge, "fields_too_large", 431, "Header fields too large",
            cause: "More than 100 header fields, or more than 32 KiB of them.", remedy: "Send fewer.",
            example: "(33 KiB of cookies)"),
    ]
}

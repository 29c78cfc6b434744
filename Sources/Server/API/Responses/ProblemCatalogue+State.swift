// The error catalogue's entries for conflicts with the stored state, and for exceeded limits.

extension ProblemCode {
    static let stateErrors: [Entry] = [
        entry(
            .alreadyExists, "already_exists", 409, "Already exists",
            cause: "The resource already exists, for example a key in an import with mode=create.",
            remedy: "Use mode=upsert to overwrite.",
            example: "curl '$P/kv?mode=create' -d '{\"key\":\"a\",\"value\":\"1\"}'"),
        entry(
            .lockHeld, "lock_held", 409, "Lock held",
            cause:
                """
                Another client holds the lock or is ahead in its wait queue; see the response fields holder \
                and queue_position. After a restore, earlier holders' leases must expire first. A key that \
                a Consul session has locked takes no ttl or lease.
                """,
            remedy: "Wait for the lock with wait=30s, or try again after Retry-After.",
            example: "curl -X POST '$P/locks/deploy/acquire?owner=b'"),
        entry(
            .electionLost, "election_lost", 409, "Election lost",
            cause:
                """
                The candidate was not elected within the time in the wait parameter. The response field \
                elected names the election's leader.
                """,
            remedy: "Campaign again with a longer wait, or follow the leader.",
            example: "curl -X POST '$P/elections/scheduler/campaign?candidate=b'"),
        entry(
            .noPermits, "no_permits", 409, "No permits",
            cause:
                """
                The semaphore has fewer free permits than were requested, or other clients are ahead in its \
                wait queue.
                """,
            remedy: "Wait with wait=30s, or try again after Retry-After.",
            example: "curl -X POST $P/semaphores/gpu/acquire"),
        entry(
            .notHolder, "not_holder", 409, "Not the holder",
            cause:
                """
                The fencing token does not belong to the current holder of the lock or other resource: the \
                lease expired, the resource was released or forcibly freed, or the token is for another \
                resource.
                """,
            remedy: "Stop the work that depends on the resource, and acquire the resource again.",
            example: "curl -X POST '$P/locks/deploy/renew?token=1'"),
        entry(
            .grantEnded, "grant_ended", 409, "Grant ended",
            cause:
                """
                The lock, lease, claim, receipt or membership ended before the response could be sent, as \
                when a request is repeated after its TTL. Or the request lost its place in a lock's queue, \
                because no node confirmed that its client was connected.
                """,
            remedy: "The client holds nothing. Send the request again with a new Idempotency-Key.",
            example: "curl -X POST -H 'Idempotency-Key: used-before' $P/locks/deploy/acquire"),
        entry(
            .transferRefused, "transfer_refused", 409, "Transfer refused",
            cause:
                """
                Leadership cannot be transferred to that member now: its log is behind, it is not a voter, \
                or another transfer is in progress.
                """,
            remedy: "Check lag_entries in /members and try again, or choose another member.",
            example: "curl -X POST '$P/leader/transfer?to=n3'"),
        entry(
            .receiptExpired, "receipt_expired", 409, "Receipt expired",
            cause: "The message was already acknowledged, requeued or deleted, or its visibility timeout "
                + "expired, so another consumer may have it.",
            remedy: "Stop processing the message; if it still exists, it is redelivered with a new "
                + "receipt. Use a longer visibility, or extend it in time.",
            example: "curl -X POST '$P/queues/mail/ack?receipt=1-2'"),
        entry(
            .queueNotEmpty, "queue_not_empty", 409, "Queue not empty",
            cause: "The order of a queue can't be changed while it has messages.",
            remedy: "Receive all messages, or delete them: curl -X DELETE $P/queues/mail/messages",
            example: "curl $P/queues/mail -d 1; "
                + "curl -X PUT $P/queues/mail --json '{\"order\":\"priority\"}'"),
        entry(
            .cursorMoved, "cursor_moved", 409, "Cursor moved",
            cause: "The subscriber's cursor is not at after: another consumer, or an earlier attempt, has "
                + "acknowledged the messages. In a transaction without after, offset must be the next "
                + "message.",
            remedy: "Read the subscriber's messages again, and pass the after and offset of that response.",
            example: "curl -X POST \"$P/topics/orders/subscribers/billing/ack?after=1&offset=2\""),
        entry(
            .unsafeMembership, "unsafe_membership", 409, "Unsafe membership",
            cause:
                """
                After this membership change, too few voters would be reachable to form a quorum, so writes \
                would stop, in the cluster or in one of its namespaces. Or the first voter's options name no \
                other node, so that it could bootstrap a second cluster.
                """,
            remedy: "Start the unreachable members, or add new ones first. If a majority is permanently "
                + "lost, see parley recover. Restart a first voter with --join.",
            example: "curl -X DELETE $P/members/n2"),
        entry(
            .unsafeStop, "unsafe_stop", 409, "Unsafe to stop",
            cause: "Without this member, the namespaces or shards in the field at_risk would have no quorum.",
            remedy: "Start the unavailable nodes and wait until they have caught up, or drain the member.",
            example: "curl $P/members/n2/check-stop"),
        entry(
            .confirmationNeeded, "confirmation_needed", 409, "Confirmation needed",
            cause: "The restore or recovery would replace the data of a namespace that exists.",
            remedy: "Review the plan with dry_run, and repeat the namespace's name in the field confirm.",
            example: "curl -X POST $P/ns/orders/restore"),
        entry(
            .restoreConflict, "restore_conflict", 409, "Restore conflict",
            cause: "The state of the restore or of its namespace does not allow the request.",
            remedy: "Follow the error's detail field. GET /ns/NAME/restore shows the state.",
            example: "curl -X POST $P/ns/orders/recover"),
        entry(
            .groupNotEmpty, "group_not_empty", 409, "Group not empty",
            cause: "The partition count determines which partition a key belongs to, so it cannot change "
                + "while the group has members.",
            remedy: "Have all members leave first, or create another group.",
            example: "curl -X POST '$P/groups/g/join?worker=w1'; curl -X PUT '$P/groups/g?partitions=7'"),
        entry(
            .taskFinished, "task_finished", 409, "Task finished",
            cause: "The task has already completed, failed or been cancelled, so it cannot be cancelled.",
            remedy: "Get the task's result from /tasks/{id}.",
            example: "curl -X DELETE $P/tasks/t-12"),
        entry(
            .taskNotRetryable, "task_not_retryable", 409, "Task not retryable",
            cause:
                """
                The task is not failed or cancelled, one of its dependencies cannot complete, or another \
                task has taken its dedupe id.
                """,
            remedy: "Check the task's state at /tasks/{id}, and retry its failed dependencies first.",
            example: "curl -X POST $P/tasks/t-12/retry"),
        entry(
            .jobFinished, "job_finished", 409, "Job finished",
            cause:
                """
                The job has already completed with the required number of parts, failed or been cancelled, \
                so its remaining parts are no longer needed.
                """,
            remedy: "Stop working on the job, and get its result from /jobs/{id}.",
            example: "curl -X POST '$P/jobs/j-12/parts/claim?worker=w1'"),
        entry(
            .partDone, "part_done", 409, "Part done",
            cause: "Another worker completed the same part first, and its result is kept.",
            remedy: "Claim another part.",
            example: "curl -X POST '$P/jobs/j-12/parts/0?token=13' -d 1"),
        entry(
            .barrierBroken, "barrier_broken", 409, "Barrier broken",
            cause:
                """
                The barrier's current round (generation) can no longer complete: a member's lease ended, or \
                the barrier was reset or deleted.
                """,
            remedy:
                "Agree on how to recover, then have one party reset the barrier: POST /barriers/{name}/reset",
            example: "curl -X POST '$P/barriers/b/arrive?member=w1&parties=2&wait=60s' & "
                + "curl -X POST $P/barriers/b/reset"),
        entry(
            .otherGeneration, "other_generation", 409, "Other generation",
            cause:
                """
                The generation in the request is not the current one. A generation numbers the rounds of a \
                barrier, or the partition assignments of a consumer group member.
                """,
            remedy: "The response has the current generation. At a barrier, omit generation= to use the "
                + "current one. A group member should read its assignment again before it calls sync.",
            example: "curl -X POST '$P/barriers/b/arrive?member=w1&parties=2&generation=9'"),
        entry(
            .notArrived, "not_arrived", 409, "Not arrived",
            cause: "A member can only leave a barrier at which it has arrived.",
            remedy: "Arrive first, with the same member name.",
            example: "curl -X POST '$P/barriers/b/leave?member=stranger'"),
        entry(
            .requestCancelled, "request_cancelled", 409, "Request cancelled",
            cause: "The request was cancelled before it was applied.",
            remedy: "To apply the request anyway, send it with a new idempotency key.",
            example: "curl -X POST $P/requests/key:k1/cancel; "
                + "curl -X PUT -H 'Idempotency-Key: k1' $P/kv/a -d 1"),
        entry(
            .roleInUse, "role_in_use", 409, "Role in use",
            cause:
                """
                The role is still assigned to a user, named in the response field user, or to a group in \
                a binding; or it is the built-in role admin, which cannot be changed.
                """,
            remedy: "Remove the role from its users and bindings first.",
            example: "curl -X DELETE $P/auth/roles/admin"),
        entry(
            .lastAdministrator, "last_administrator", 409, "Last administrator",
            cause: "The change would leave no user with the role admin and a password or non-expiring "
                + "token, so users could no longer be managed.",
            remedy: "Give the admin role and a password to another user first.",
            example: "curl -X DELETE $P/auth/users/root"),
        entry(
            .noAdministrator, "no_administrator", 409, "No administrator",
            cause:
                """
                No administrator exists yet. Run parley auth bootstrap (POST /auth/bootstrap) first to \
                create one.
                """,
            remedy:
                """
                Create an administrator, and save the token that is returned: curl -X POST $P/auth/bootstrap
                """,
            example: "curl -X PUT '$P/auth?enabled=true'"),
        entry(
            .upgradeUnfinished, "upgrade_unfinished", 409, "Upgrade unfinished", retry: .safe,
            cause:
                """
                The request needs a newer data format level than the cluster uses. The level rises only when \
                every member has reported that it supports the new one.
                """,
            remedy:
                """
                level_waits_for in GET /cluster lists the nodes that block the upgrade. Upgrade or start \
                them, or raise their --max-level, then try again.
                """,
            example: "curl -X POST $P/auth/bootstrap"),
        entry(
            .compacted, "compacted", 410, "Compacted",
            cause:
                """
                The requested revision has been compacted, and compact_revision shows where the history now \
                begins. Or a stream's position is too old, or belongs to another history.
                """,
            remedy: "Read the current state again: repeat the first request, without from.",
            example: "curl '$P/kv/a?rev=1'"),
        entry(
            .stateForgotten, "state_forgotten", 410, "State forgotten",
            cause:
                """
                The participant's state at that time is no longer stored. Only the 100 newest states are \
                kept, and none from before the participant registered.
                """,
            remedy: "Read all participants at or after the time in the response field since.",
            example: "curl '$P/participants/a/state?at=2026-01-01T00:00:00Z'"),
        entry(
            .lengthRequired, "length_required", 411, "Length required",
            cause: "The request needs a value but has no body, not even an empty one.",
            remedy: "Send -d '' or Content-Length: 0 to store an empty value.", example: "curl -X PUT $P/kv/a"
        ),
        entry(
            .preconditionFailed, "precondition_failed", 412, "Precondition failed",
            cause: "The key is not at the revision in If-Match or if_rev, or it unexpectedly exists or "
                + "does not exist. The same holds for a setting and its ETag.",
            remedy: "Read it again before retrying; current_revision has a key's revision.",
            example: "curl -X PUT -H 'If-Match: \"1\"' $P/kv/a -d 2"),
        entry(
            .txnFailed, "txn_failed", 412, "Transaction failed",
            cause:
                """
                A comparison in the transaction's if list is false, and there is no else branch. The \
                response field failed_guards lists the failed comparisons.
                """,
            remedy: "Read the compared keys again before retrying, or add an else branch.",
            example: "curl $P/txn --json '{\"if\":[{\"key\":\"a\",\"revision\":1}],\"then\":[]}'"),
        entry(
            .fenceStale, "fence_stale", 412, "Fence stale",
            cause:
                """
                The fencing token no longer belongs to the current holder of the lock or other resource. If \
                the request was a write, it was not applied.
                """,
            remedy:
                """
                Stop, or acquire the resource again. Another holder may have changed the data in the \
                meantime.
                """,
            example: "curl '$P/locks/deploy/check?token=1'"),
        entry(
            .contentTooLarge, "content_too_large", 413, "Content too large",
            cause: "A body or value exceeds its limit. Values may be at most 1.5 MiB.",
            remedy: "Split the data into smaller requests or values. GET /info lists the limits.",
            example: "curl -T big.iso $P/kv/big"),
        entry(
            .uriTooLong, "uri_too_long", 414, "URI too long", cause: "The request line is over 96 KiB.",
            remedy: "Use fewer parameters, or name the key in the body of POST /txn.",
            example: "(a key of 99,000 characters)"),
        entry(
            .unsupportedMediaType, "unsupported_media_type", 415, "Unsupported media type",
            cause: "The body is compressed, or has a media type that this path does not accept.",
            remedy: "Send the body uncompressed; for JSON use curl --json.",
            example: "curl -X PUT -H 'Content-Encoding: gzip' $P/kv/a -d 1"),
        entry(
            .expectationFailed, "expectation_failed", 417, "Expectation failed",
            cause: "The Expect header asks for something other than 100-continue.",
            remedy: "Remove the Expect header.", example: "curl -H 'Expect: miracles' $P/version"),
        entry(
            .notLeader, "not_leader", 421, "Not the leader", retry: .safe,
            cause: "This node is not the leader, and forward=never forbids forwarding the request.",
            remedy: "Send the request to the URL in the response field leader_url.",
            example: "curl -X PUT '$P/kv/a?forward=never' -d 1"),
        entry(
            .misdirectedHost, "misdirected_host", 421, "Misdirected host",
            cause: "The Host header names another host, and the node has --allow-host or no authentication.",
            remedy: "Use the advertised URL, or start the node with --allow-host.",
            example: "curl -H 'Host: evil.example' $P/version"),
        entry(
            .idempotencyKeyReused, "idempotency_key_reused", 422, "Idempotency key reused",
            cause:
                """
                The Idempotency-Key was already used for a request with a different method, path, query or \
                body.
                """,
            remedy: "Use a new key for each request, and reuse a key only for retries.",
            example: "curl -X PUT -H 'Idempotency-Key: k' $P/kv/a -d 1; "
                + "curl -X PUT -H 'Idempotency-Key: k' $P/kv/a -d 2"),
        entry(
            .invalid, "invalid", 422, "Invalid",
            cause: "The request is well formed, but some of its fields have invalid values.",
            remedy: "Correct the fields named in the response's errors list.",
            example: "curl -X POST '$P/kv/text?op=incr'"),
        entry(
            .circularDependency, "circular_dependency", 422, "Circular dependency",
            cause: "The dependencies in the tasks' after fields form a cycle. No task was added.",
            remedy: "Remove one of the dependencies between the tasks that the response field circle lists.",
            example: "curl $P/tasks --json "
                + "'{\"tasks\":[{\"kind\":\"k\",\"name\":\"a\",\"after\":[\"a\"]}]}'"),
        entry(
            .neverFires, "never_fires", 422, "Never fires",
            cause: "The schedule matches no real date, such as 30 February.",
            remedy: "Specify a date that exists.",
            example: "curl -X PUT $P/schedules/s --json '{\"cron\":\"0 0 30 2 *\",\"task\":{\"kind\":\"k\"}}'"
        ),
        entry(
            .unsuitedResult, "unsuited_result", 422, "Unsuited result",
            cause:
                """
                A job part's result has the wrong type for the function that combines the results, such as a \
                string for sum. The part stays claimed.
                """,
            remedy: "Send a result of the type that the error's detail field names, with the same token.",
            example: "curl -X POST '$P/jobs/j-12/parts/0?token=13' -d '\"text\"'"),
        entry(
            .backupInvalid, "backup_invalid", 422, "Invalid backup",
            cause: "The backup is damaged, truncated or encrypted, or holds another namespace or shard.",
            remedy: "Check it with parley backup verify. Nodes have no private keys, so restore an encrypted "
                + "backup with parley ns restore --from LOCATION --identity FILE.",
            example: "curl -X PUT $P/ns/orders/restore/0 -d text"),
        entry(
            .rateLimited, "rate_limited", 429, "Too many requests", retry: .safe,
            cause: "The client has reached the rate limit that the response names, or too many requests "
                + "of this kind are in flight.",
            remedy: "Wait for the time in Retry-After. GET /auth/limits lists the limits.",
            example: "(more requests per second than PUT /auth/limits/{user} allows)"),
        entry(
            .queueFull, "queue_full", 429, "Queue full", retry: .safe,
            cause: "The queue or the recipient's inbox has reached its message limit.",
            remedy: "Send again after some messages have been consumed; max_length is a queue's limit.",
            example: "curl $P/messages/n2 -d hello"),
        entry(
            .tooManyWatchers, "too_many_watchers", 429, "Too many watchers", retry: .safe,
            cause:
                "The node has reached its limit of 20,000 watches, or of 10,000 lock and election watches.",
            remedy: "Watch on another node, or combine several ranges into one stream with POST /watch.",
            example: "(20,001 watches)"),
        entry(
            .slowConsumer, "slow_consumer", 429, "Slow consumer", retry: .safe,
            cause:
                """
                The client read a watch or other stream too slowly, so the node's buffer filled up and the \
                node closed the stream.
                """,
            remedy: "Resume the stream after the last revision received; nothing is lost.",
            example: "(a watch that is not read)"),
        entry(
            .tooManyWaiters, "too_many_waiters", 429, "Too many waiters", retry: .safe,
            cause: "The lock, election or semaphore has reached its limit of waiting requests.",
            remedy: "Try again later.",
            example: "(10,001 candidates)"),
        entry(
            .tooManyFaults, "too_many_faults", 429, "Too many faults", retry: .safe,
            cause: "The limit of 256 active injected faults has been reached.",
            remedy: "Remove some with DELETE /faults/{id}, or wait until they expire.",
            example: "(the 257th fault)"),
        entry(
            .fieldsTooLarge, "fields_too_large", 431, "Header fields too large",
            cause: "More than 100 header fields, or more than 32 KiB of them.",
            remedy: "Send fewer or smaller headers.",
            example: "(33 KiB of cookies)"),
    ]
}

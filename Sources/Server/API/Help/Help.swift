// The help texts served at / and /help. The examples can be pasted into a shell once the variable P is set to
// a node's URL.

/// Plain-text help for curl users.
enum Help {
    static func cheatSheet(_ settings: HTTPAPI.Settings) -> String {
        """
        parley \(settings.version), node \(settings.nodeName) of cluster \(settings.clusterName)

        P=\(settings.advertisedURL)
        curl -X PUT $P/kv/config/db -d host=db1                   # store a value: any bytes, any type
        curl $P/kv/config/db                                      # read it
        curl -i $P/kv/config/db                                   # with its revision as the ETag
        curl "$P/kv/config/db?meta&pretty"                        # as JSON with its revisions
        curl -X PUT -H 'If-None-Match: *' $P/kv/once -d 1         # create, never overwrite
        curl -X PUT -H 'If-Match: "2"' $P/kv/config/db -d host=db2   # only if still at revision 2
        curl -X POST "$P/kv/hits?op=incr&by=1"                    # increment a counter
        curl -X DELETE $P/kv/config/db                            # delete
        curl "$P/kv/config/db?history"                            # all versions
        curl "$P/kv/config/db?rev=2"                              # the value at revision 2
        curl "$P/kv/config/db?wait=60s&after=2"                   # wait for a change
        curl -N "$P/watch?prefix=config/"                         # stream every change
        curl -N "$P/watch?prefix=config/&snapshot"                # the current keys, then every change
        curl "$P/watch?key=config/db&from=2&max=1&wait=30s"       # the first change at or after a revision
        curl "$P/kv?prefix=config/"                               # list
        curl "$P/kv?prefix=config/&keys&limit=10"                 # keys only, a page at a time
        curl "$P/kv?delimiter=/"                                  # like a directory listing
        curl "$P/kv?prefix=config/&count"                         # count keys
        curl -H 'Accept: application/x-ndjson' "$P/kv" > backup.ndjson   # export, one line per key
        curl $P/kv --data-binary @backup.ndjson                   # import
        curl -o all.parley $P/snapshots/latest                    # full backup, for parley restore (admin)
        curl -X DELETE "$P/kv?prefix=tmp/"                        # delete a range
        curl $P/txn --json '{"if":[{"key":"a","absent":true}],"then":[{"put":{"key":"a","value":"1"}}]}'   # a transaction
        curl -X POST "$P/leases?ttl=30s&id=web1" ; curl -X POST $P/leases/web1/renew   # grant and renew a lease
        curl -X PUT "$P/kv/alive/web1?lease=web1" -d up           # a key that expires with the lease
        curl -sN -X POST "$P/leases?ttl=10s&hold&id=web2"         # keep a lease alive while curl runs
        curl -X PUT "$P/kv/code?ttl=60s" -d 1234                  # a key that expires in a minute
        curl $P/queues/mail -d hello ; curl -i -X POST "$P/queues/mail/receive?wait=20s"   # a message queue
        curl -X POST "$P/barriers/start/arrive?member=$HOSTNAME&parties=3&wait=60s"        # wait at a barrier
        T=$(curl -sf -X POST "$P/locks/cron/acquire?owner=me&ttl=60s" | jq .token)   # a lock and its fencing token
        curl -N "$P/locks/cron/watch" ; curl -N "$P/elections/scheduler/watch"   # watch the holder or leader
        curl "$P/locks/cron?pretty" ; curl -X POST "$P/locks/cron/release?token=$T"
        curl "$P/kv/config/db?consistency=stale"                  # from this node's replica, without a quorum
        curl $P/cluster?pretty                                    # cluster status
        curl $P/members ; curl $P/leader                          # the members and the leader
        curl -X DELETE $P/members/n3                              # remove a member (admin)
        curl "$P/leader?here"                                     # 200 only on the leader, for load balancers
        curl -X POST "$P/leader/transfer?to=n2"                   # transfer leadership (admin)
        curl "$P/spec/raft?pretty" ; curl -N "$P/transitions?algorithm=raft"   # an algorithm and its transitions
        curl $P/state                                             # this node's state
        curl $P/messages/n2 -d hello ; curl "$P/inbox/n1?wait=10s&ack=auto"   # messages between nodes
        curl "$P/broadcast?abstraction=atomic" -d hello           # to every node's inbox, in total order
        curl $P/events/deploy -d v42 ; curl -N "$P/events?topic=deploy&wait=1h"   # events that need no leader
        curl "$P/readyz?verbose" ; curl $P/metrics                # probes and metrics
        curl $P/alerts.yaml ; curl $P/dashboard.json              # Prometheus alert rules, a Grafana dashboard

        More: /help, /help/{topic}, /problems, /openapi.json; in a browser: /ui/

        """
    }

    static var overview: String {
        "Topics, each at /help/{topic}:\n\n"
            + topics.map { "  \($0.name)\n" }.joined()
            + "\nEvery error has a code, which /problems/{code} explains.\n"
    }

    static let topics = generalTopics + [messageTopics] + operationsTopics

    private static let generalTopics: [(name: String, text: String)] = [
        (
            "consistency",
            """
            Reads are linearizable by default: on any node, a read sees every write that completed before the read
            began. This needs a quorum.

            consistency=stale          read this node's replica; works without a quorum
            max_lag=2s                 stale, but 503 too_stale if the replica may be older or its age is unknown,
                                       as after a start without a leader
            max_lag=2s&or=linearizable stale if fresh enough, otherwise linearizable
            min_revision=45            wait until this node has applied revision 45 (pass the Parley-Revision of
                                       your last response to read your own writes on every node)
            rev=45                     read a past revision: 410 if compacted, 400 if not reached yet
            at=2026-11-22T10:00:00Z    the last revision at or before that time; Parley-Revision-Time has its time

            Parley-Consistency reports the level that was used, and Parley-Lag-Ms the maximum age of a stale read.
            Node and cluster status (/state, /members, /leader, ...) is stale by default.

            """
        ),
        (
            "writes",
            """
            2xx  applied; the body has the revision
            4xx  not applied, and never will be
            503  not applied; try again
            504  outcome unknown: it may have been applied, or may still be

            Every error reports this: "applied" is "no" or "unknown", and "retry" is "safe", "no" or
            "with_idempotency_key". Conditions (If-Match, If-None-Match: *, if_rev=, if_absent) make a retry safe.
            timeout=5s limits how long the node tries. A follower forwards writes to the leader; with redirect=1 it
            returns 307 instead, and with forward=never 421.

            """
        ),
        (
            "waiting",
            """
            wait=30s&after=45 on a key or a list is a long poll: it returns when something there changes after
            revision 45, or with 304 at the end of the wait. On a key, If-None-Match works like after.
            wait=30s&after=0 waits for a key to be created.

            """
        ),
        (
            "watching",
            """
            curl -N "$P/watch?prefix=config/"        one line per revision: {"revision":44,"time":...,"events":[...]}
            curl -N -H 'Accept: text/event-stream' "$P/watch?prefix="          the same for browsers (EventSource)
            curl -N $P/watch --json '{"watches":[{"id":"x","prefix":"a/"},{"id":"y","key":"b"}]}'    several ranges

            key=, prefix=, or start= and end=; only=put|delete, keys (no values), prev (the previous value).
            from=44          start at that revision, past or future; the default is the next change
            snapshot         start with the current items, followed by a bookmark with snapshot_end
            max=1&wait=30s   end after that many revisions, or that much time
            bookmarks=10s    {"bookmark":99} means that everything up to revision 99 has been sent

            A line with "position" completes a snapshot or a revision; earlier ones have "more":true.
            To resume on any node, add from=POSITION. After 410, as status or last line, start without it.

            """
        ),
        (
            "lists",
            """
            prefix=a/ or start=a&end=b; keys (no values), count, delimiter=/, since=45 (modified after),
            sort=key|revision|create|version|value, order=asc|desc, limit=100 (up to 10000).
            If there are more keys, pass "next" as cursor= for the next page. All pages show the same revision.
            Accept: application/x-ndjson returns one line per key, and all keys if there is no limit.

            """
        ),
        (
            "history",
            """
            at=2026-11-22T10:00:00Z    read a key, its history or a list as of that time (RFC 3339, Z or an offset)
            GET /kv/a?history          every version and deletion with its time, up to rev= or at= if set
            GET /diff?prefix=a/&from=17&to=42
                                       added, changed and deleted keys; from and to are revisions or times
            GET /compaction            the history retention limits, and where the history starts
            PATCH /compaction?max_age=1h&min_revisions=1000&max_revisions=100000&max_bytes=268435456
                                       changes the limits for the whole cluster; omitted ones are unchanged
            POST /compact?keep=1000    compacts the history now

            """
        ),
        (
            "transactions",
            """
            curl $P/txn --json '{"if":[{"key":"a","value":"10"}],
              "then":[{"put":{"key":"a","value":"5"}},{"incr":{"key":"b","by":5}}],"else":[{"get":{"key":"a"}}]}'

            if      guards, all of which must hold: a key's value, revision, create_revision or version, bare or as
                    {"gt":3} (eq, ne, lt, le, gt, ge); absent or exists; the count of a prefix, or start and end
                    {"lock":"deploy","token":51}: the lock is held with that token; likewise election, semaphore
                    {"key":"a","lease":"web1"}, "" for no lease; {"lease":"web1","exists":true}
            then    operations to run if they hold: put, get, delete, incr, txn (nested), enqueue, ack, publish, advance
            else    operations to run otherwise; without it the response is 412 txn_failed with failed_guards

            A put accepts ttl, lease or keep_lease. Guards see the state before the transaction. All writes share one
            revision, and each key may be written only once. A get sees the writes of the operations before it.
            ?dry_run returns the result without changing anything.

            """
        ),
        (
            "leases",
            """
            curl -X POST "$P/leases?ttl=30s&id=web1"              grant a lease; without id= one is generated
            curl -X PUT "$P/kv/alive/web1?lease=web1" -d up       a key that expires with the lease
            curl -X POST "$P/leases/web1/renew"                   restart its TTL; ttl=1m changes the TTL
            curl "$P/leases/web1?keys" ; curl $P/leases           its remaining time and keys; all leases
            curl -X DELETE $P/leases/web1                         revoke it and delete its keys
            curl -X PUT "$P/kv/code?ttl=60s" -d 1234              a key with its own lease

            ttl is from 1s to 24h. The leader tracks it. A lease expires shortly after its TTL and never before; a
            leader restart may extend it. The keys of leases that expire together are deleted in one revision; with
            on_expire=release they are detached from the lease instead. A put detaches a key from its lease unless
            it sets keep_lease, lease or ttl; incr keeps the lease.

            curl -sN -X POST "$P/leases?ttl=10s&hold&id=web2"     keep it alive while curl runs; a line per renewal
            curl -sN "$P/leases/web1/hold"                        the same for an existing lease

            After the client disconnects, the lease expires with its TTL; on_disconnect=revoke revokes it at once. The
            stream ends with an error line if the lease has ended or could not be renewed in time.

            """
        ),
        (
            "queues",
            """
            curl $P/queues/mail -d hello                                  enqueue; the first message creates the queue
            curl "$P/queues/mail?priority=9&delay=5s&ttl=1h&dedupe=order-17" -d hello
            curl -i -X POST "$P/queues/mail/receive?wait=20s"             one, raw, with Parley-Receipt; 204 if none
            curl -X POST "$P/queues/mail/receive?max=10&visibility=1m"    several, as JSON
            curl -X POST "$P/queues/mail/ack?receipt=$R"                  done; nack requeues it, extend adds time
            curl $P/queues/mail                                           counts: ready, in_flight, delayed, dead
            curl -X PUT $P/queues/mail --json '{"max_attempts":5,"dead_letter":"mail-dead","order":"priority"}'

            A received message is hidden from other consumers for its visibility timeout (30s by default). If it is not
            acknowledged by then, it is redelivered at its original position with a new receipt, and the old receipt
            gets 409 receipt_expired. Delivery is at least once, in log order. peek reads messages without receiving
            them, and DELETE .../messages purges the queue.

            """
        ),
        (
            "barriers",
            """
            curl -X POST "$P/barriers/start/arrive?member=w1&parties=3&wait=60s"   returns when all three have arrived
            curl -X PUT "$P/barriers/start?parties=3&ttl=10m&generations=once"     stays open after the first release
            curl -X POST "$P/barriers/start/leave?member=w1&wait=60s"              returns when all have left
            curl -X POST $P/barriers/start/reset ; curl $P/barriers/start          reset; list the arrivals

            200 released: all parties have arrived; index is your position in arrival order. 202: the wait timed out,
            and the arrival is withdrawn, as it is when its client is gone. Without wait, it counts for 10 s, or as long
            as its lease=. 409 barrier_broken: a member's lease= ended, or the barrier was reset or deleted.

            """
        ),
        (
            "tasks",
            """
            curl $P/tasks --json '{"kind":"thumb","payload":{"f":"a.png"}}'       also priority, delay_ms, run_at,
                                      max_attempts, timeout_ms, time_limit_ms, labels, dedupe, and after: ["t-7"]
            curl $P/tasks --json '{"tasks":[{"kind":"a","name":"x"},{"kind":"b","after":["x"]}]}'    an atomic batch
            curl -X POST "$P/tasks/claim?worker=$HOSTNAME&kinds=thumb&wait=30s"   one; max=10: several; 204 if none
            curl -X POST "$P/tasks/t-7/heartbeat?token=9"                         within timeout_ms (30s); also progress
            curl -X POST "$P/tasks/t-7/complete?token=9" -d result                fail: retry later; release: retry now
            curl "$P/tasks/t-7?wait=60s" ; curl "$P/tasks?state=failed"           wait until it finishes; list tasks
            curl -X POST $P/tasks/t-7/retry ; curl $P/tasks/counts                rerun a failed task; count by kind
            curl -X POST "$P/tasks/retry?kind=thumb"                              rerun all failed tasks of a kind
            curl -X POST "$P/tasks/cancel?kind=thumb"                             cancel its unfinished tasks
            curl -N $P/tasks/watch                                                stream every task's state changes
            curl -X PUT "$P/workers/w1?ttl=30s&capacity=4&labels=gpu"             requeues its tasks if its lease ends

            Each claim has a token. Any token but the current one gets 409 not_holder, so a task is completed only once.
            A failed task is retried after 1s, 2s, 4s ... up to 5m. After max_attempts (3) attempts it stays failed.
            Completed tasks are kept for an hour, and failed ones for a week, within 100,000 and 128 MiB.
            parley worker --kinds thumb -- ./make-thumb does all of this, and passes the payload on standard input.

            """
        ),
        (
            "schedules",
            """
            curl -X PUT $P/schedules/backup --json '{"cron":"30 4 * * mon-fri","task":{"kind":"backup"}}'
            curl $P/schedules/backup ; curl $P/schedules          the next run time, and the last task created
            curl -X POST $P/schedules/backup/pause                also resume, and trigger for a run now
            curl -X DELETE $P/schedules/backup                    existing tasks are kept

            Five fields as in crontab(5): minute, hour, day of month, month, day of week; or @hourly, @daily,
            @weekly, @monthly, @yearly. If several runs were missed, only the latest one is run. With
            "overlap":"skip", no task is created while the previous one is unfinished.
            Times are in UTC, unless the schedule has a "time_zone" such as "Europe/Berlin".

            """
        ),
        (
            "jobs",
            """
            J=$(curl -s $P/jobs --json '{"split":{"range":[0,1000],"size":100},"combine":"sum"}' | jq -r .id)
                                      or "parts":["a","b"]; quorum, timeout_ms, backup_after_ms, max_attempts
            curl -X POST "$P/jobs/$J/parts/claim?worker=$HOSTNAME&wait=30s"       a part; 204 if none; 409 job_finished
            curl -X POST "$P/jobs/$J/parts/3?token=9" -d 42                       submit its result, as JSON
            curl -X POST "$P/jobs/$J/parts/3/heartbeat?token=9"                   within timeout_ms (30s); fail, release
            curl "$P/jobs/$J?wait=60s" ; curl -X DELETE $P/jobs/$J                wait until it finishes; cancel it

            A job is split into parts for many workers. When no part is unclaimed, a slow part is also given to a second
            worker: the first result wins, and a later one gets 409 part_done. quorum is all, majority or the number of
            parts that must finish; the rest are cancelled. A part that fails max_attempts (3) times fails the job.

            combine=sum|min|max   of numbers, without rounding      concat   arrays or strings, in part order
            combine=count         the number of non-null results    merge    members of objects; later parts win
            combine=none          a list with one entry per part    vote     the most frequent value; the first on a tie

            """
        ),
        (
            "groups",
            """
            curl -X PUT "$P/groups/g?partitions=64&strategy=sticky"               or consistent_hash, round_robin
            curl -N -X POST "$P/groups/g/join?worker=$HOSTNAME&hold"              one line per new assignment
            curl -N -X POST "$P/groups/g/join?worker=$HOSTNAME&hold&lease=l-9"    reconnect, with the first line's lease
            curl -X POST "$P/groups/g/join?worker=w1&ttl=30s"                     without hold: the current assignment
            curl -X POST "$P/groups/g/join?worker=w1&ttl=30s&lease=l-9"           renew, with the first response's lease
            curl "$P/groups/g/assignment?worker=w1&after=812&wait=10s"            the next one, after generation 812
            curl -X POST "$P/groups/g/sync?worker=w1&generation=817&lease=l-9"    confirm that revoked work has stopped
            curl $P/groups/g ; curl "$P/groups/g?wait=10s"                        owners; wait until rebalancing ends
            curl -X POST "$P/groups/g/leave?worker=w1&lease=l-9"                  after all work has stopped

            Each partition has one owner at a time. To move, it is first removed from its owner's assignment. The next
            member gets it once the owner has called sync, has left, or is evicted: for being silent for its ttl, or for
            not calling sync within revocation= (30s). join and sync restart the ttl. On 404 not_a_member, stop all work.
            tokens has a fencing token per partition: the generation in which its ownership began. Pass it to the systems
            that the work changes, or check it: curl "$P/groups/g/check?partition=3&token=817"     412 fence_stale
            A join without lease replaces a member of that name, which gets member_fenced and has its ttl to stop.

            """
        ),
        (
            "locks",
            """
            curl -X POST "$P/locks/deploy/acquire?owner=me&ttl=30s&wait=1m"    mode=read: shared with other readers
            curl -X POST "$P/locks/deploy/renew?token=51"                      within the ttl, or the lock is lost
            curl -X POST "$P/locks/deploy/release?token=51"
            curl "$P/locks/deploy/check?token=51"                              412 fence_stale once it is lost
            curl -N "$P/locks/deploy/watch"                                    the current state, then each change

            Waiters are served strictly in log order, so a reader queues behind a waiting writer. With wait=0, the
            default, a busy lock returns 409 at once. A lock is held under its own lease, or under a shared one with
            lease=ID. The fencing token increases with each grant: pass it to the protected resource, which must reject
            older tokens. A lock alone cannot stop a holder that was paused past the end of its lease.
            Rely on a grant for valid_ms from when you sent the request. A retry of an ended one gets 409 grant_ended.
            Keys and queues can check fencing tokens themselves:
            curl -X PUT "$P/kv/report?fence=deploy:51" -d done                 or the header Parley-Fence: deploy=51

            Elections work the same way with a value and priorities, and semaphores with permits:
            curl -X POST "$P/elections/scheduler/campaign?candidate=me&value=http://me:80&wait=1h"
            curl $P/elections/scheduler ; curl -N "$P/elections/scheduler/watch"
            curl -X PUT "$P/semaphores/gpu?permits=2" ; curl -X POST "$P/semaphores/gpu/acquire?permits=1&wait=1m"

            """
        ),
        (
            "messages",
            """
            curl $P/messages/n2 -d hello                                   send to one node
            curl -X PUT "$P/participants/me?ttl=1h"                        create your own inbox
            curl $P/messages/me -d hello                                   send to it, from any node
            curl $P/messages --json '{"to":["n2","n3"],"body":"hello"}'    to several; "*" is all others
            curl $P/messages --json '[{"to":"n2","body":"1"},{"to":"n2","body":"2"}]'   up to 1,000 in one request
            curl "$P/inbox/me?wait=10s&ack=auto"                           read and remove, at any node
            curl --location-trusted "$P/inbox/n2"                          read without removing; n2 serves its own
            curl -N "$P/inbox/me/stream"                                   stream, one line per message
            curl -X POST "$P/inbox/me/ack?upto=ID"                         remove all of a channel up to a message
            curl "$P/messages/n2?delivery=reliable&ordering=fifo" -d one   send over a link, in sending order
            curl $P/messages/ID                                            its status: sent, delivered, acked

            delivery=logged       replicated until it is consumed, and in one order for all (the default)
            delivery=reliable     resent until acknowledged; arrives once if both processes stay up
            delivery=stubborn     resent until ttl expires or it is consumed; arrives at least once
            delivery=unreliable   sent once; may be lost, duplicated or delayed
            ordering=fifo         after everything that this node sent to that recipient; for reliable messages
            key=K                 deduplicates messages with the same key; so does an Idempotency-Key
            wait=ack              respond when the delivery result is known, or when timeout expires
            A full inbox rejects a logged message. In place of other lost messages, the reader gets "gap":true.

            curl -X PUT $P/participants/me/state --json '{"load":3}'       publish your state
            curl $P/participants/me/state                                  read it; at=HLC reads an earlier state
            curl $P/participants/me/step --json '{"take":["ID"],"state":{"load":4},"send":[{"to":"n2","body":"x"}]}'
                                                                           consume, publish and send atomically;
                                                                           "if" and "then" are as in /txn
            curl -X POST "$P/state/snapshot?pretty"    a consistent global snapshot of all states and unconsumed
                                                       messages, taken without pausing any participant

            """
        ),
        (
            "gossip",
            """
            curl $P/gossip        this node's view of the members: alive, suspect, dead, left; and suspected_by
            curl $P/detector      its diagnosis of each: healthy, paused, oneway_to, oneway_from, silent, left; phi
            curl $P/clock/skew    the offsets between the nodes' clocks, and the time that a majority agrees on

            Nodes probe each other over UDP on their HTTP port number (SWIM with Lifeguard). The result is one node's
            view and is meant for operators, so compare several nodes. Elections and locks do not depend on it.

            """
        ),
        (
            "clocks",
            """
            curl $P/clock                                        physical, Lamport, hybrid and vector clock of this node
            curl "$P/clock/now?uncertainty"                      the bounds on true time, if the clock is synchronized
            curl -X POST $P/clock/tick                           record an event: all logical clocks advance
            curl $P/clock/observe --json '{"lamport":900}'       merge a received timestamp; also hlc and vector
            curl $P/clock/compare --json '{"a":{"vector":{"n1":2}},"b":{"vector":{"n2":1}}}'    concurrent

            Logical clocks are local to this node and continue after a restart. Its vector entry starts at the
            time in microseconds. A hybrid time more than 10 s ahead of the node's clock is rejected with 400
            clock_ahead. Any request may carry a hybrid time, and its response has a later one:
            curl -i -X PUT -H 'Parley-Clock: 2026-11-22T10:52:33.120Z/0003' $P/kv/a -d 1

            """
        ),
        (
            "faults",
            """
            curl -X PUT "$P/faults/links/n1/*?ttl=60s" --json '{"drop":0.3,"delay_ms":{"min":20,"max":200}}'   all from n1
            curl -X POST "$P/faults/partition?ttl=30s" --json '{"groups":[["n1"],["n2","n3"]]}'    two groups, both ways
            curl -X POST "$P/faults/partition?ttl=30s" --json '{"from":["n1"],"to":["n2"]}'        one direction
            curl -X POST "$P/faults/nodes/n1/pause?for=5s"       pause n1, including its HTTP server
            curl -X POST "$P/faults/nodes/n1/disk?delay=200ms&ttl=30s"    slow down n1's disk
            curl $P/faults                                       active faults and their effects on this node
            curl -X DELETE $P/faults ; curl -X DELETE $P/faults/n1-1    remove all faults, or one
            parley drill leader-loss                             inject a fault and measure the impact on clients

            Requires --enable-faults. Link faults also accept duplicate, reorder, block and seed. A change is sent to
            every node; applied_on, unreachable and refused report the result. Each fault expires after its ttl, at most
            10m. Pauses and slow disks also delay client requests.

            """
        ),
        (
            "tracing",
            """
            traceparent: 00-<trace>-<span>-01    adds a request to your trace (W3C Trace Context); also tracestate
            The response's traceparent has the node's own span. Forwarded writes and messages propagate the trace.
            Debug log lines, and log lines for failed or slow requests, include trace_id and span_id.

            explain adds a Server-Timing header with the node's timings in milliseconds. Writes: queue, then fsync (its
            own disk) and replicate (until committed) in parallel, then apply; a node that forwarded the write reports
            forward instead of those two. Reads: readindex. total covers the whole request.

            """
        ),
        (
            "security",
            """
            Without --secret-file or --allow-insecure, only local clients are served until you enable authentication:

            T=$(curl -sX POST $P/auth/bootstrap | jq -r .token)      the first administrator's token; shown only once
            A="Authorization: Bearer $T"
            curl -H "$A" -X PUT $P/auth/roles/app --json '{"grants":[{"resource":"kv:app/*","actions":["read","write"]}]}'
            curl -H "$A" -X PUT $P/auth/users/zoe --json '{"password":"at least 8 bytes","roles":["app"]}'
            curl -H "$A" -X PUT "$P/auth?enabled=true"

            curl -u zoe $P/kv/app/db                                 use a password, or preferably a token:
            curl -u zoe -X POST $P/auth/login                        valid for 12 hours
            curl -H "$A" $P/auth/tokens --json '{"name":"ci","user":"zoe","prefix":"kv:app/","ttl":"720h"}'
            curl -H "$A" "$P/auth/check?action=write&resource=kv:app/db" ; curl -H "$A" $P/auth/whoami

            The permissions are read, write, watch, acquire (locks, messages, tasks) and admin; "deny":true overrides
            grants. 401 means missing or invalid credentials; 403 names the missing permission. If all administrators
            are locked out, run parley recover DATA-FOLDER --administrator root on a machine where a node runs.

            curl -H "$A" -X PUT $P/auth/limits/zoe --json '{"requests_per_s":50,"connections":10}'    limits per node
            curl -H "$A" -X PUT "$P/auth/quotas/app/?max_bytes=100000000"                          a quota for app/
            curl -H "$A" "$P/audit?user=zoe"                         zoe's changes and rejected requests; key=K: who changed K

            To encrypt traffic with TLS, give each node a certificate:

            parley certs ./certs --node n1=10.0.0.1 --client zoe     creates a CA, certificates and their keys
            parley serve --tls-cert n1.crt --tls-key n1.key --tls-client-ca ca.crt ...
            curl --cacert ca.crt --cert zoe.crt --key zoe.key https://10.0.0.1:7071/kv/app/db

            """
        ),
        (
            "trouble",
            """
            curl "$P/doctor?pretty" ; parley doctor      lists problems, worst first, with their start time, nodes,
                                                         client impact and next step. Works on any node

            The cluster does not respond

            curl "$P/readyz?verbose"    the line with [-] has the reason: no leader, no vote yet, shutting down, ...
            curl "$P/members?pretty"    "alive" shows which nodes this one can reach. Writes need a majority, and so
                                        do reads unless you add consistency=stale. Start the dead nodes. If all are
                                        running, check that they can reach each other's URLs.

            To be alerted before clients notice, load $P/alerts.yaml into Prometheus.

            The cluster is slow

            curl -i -X PUT "$P/kv/probe?explain" -d 1    Server-Timing: a long fsync points to this node's disk, a
                                                         long replicate to the other nodes' disks or the network
            curl -s $P/metrics | grep fsync_seconds      disk latency: most syncs should be in the buckets up to
                                                         0.01; check each node

            A node does not rejoin

            parley status                       "behind": the node is catching up, as fast as the network allows.
                                                A node with a new disk cannot vote until it has caught up
            the end of the node's own log       the last line says why it stopped or what it is waiting for. Never
                                                empty its data directory: missing data is replicated automatically

            The disk or the memory is full

            df -h DATA-DIR ; curl "$P/kv?count"          the free space and the number of keys
            curl -X DELETE "$P/kv?prefix=tmp/" ; curl -X PATCH "$P/compaction?max_age=1m"    (admin)
                                                         deletions are still accepted; deleted keys and compacted
                                                         history are freed after a few seconds

            """
        ),
    ]
}

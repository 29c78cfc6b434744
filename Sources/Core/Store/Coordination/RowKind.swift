/// The kind of a row. The raw values are part of the checkpoint format and must never be reused.
public enum RowKind: UInt8, Sendable {
    /// A running timer, keyed by its number.
    case timer = 1
    /// A lease, keyed by id.
    case lease = 2
    /// A key attached to a lease, keyed by lease id and key.
    case leasedKey = 3
    /// A resource held under a lease, such as a lock, keyed by lease id and the key of the holder's row.
    case leasedHold = 4
    /// A request that waits for or holds a resource, such as a lock. The value is the key of the request's
    /// waiter or holder row.
    case request = 5
    /// A lock, election or semaphore, keyed by kind and name.
    case lock = 10
    /// A lock's holder, keyed by lock and fencing token.
    case lockHolder = 11
    /// A lock's waiter, keyed by lock, priority and sequence number.
    case lockWaiter = 12
    /// A fencing token. The value is the key of its holder's row.
    case lockToken = 13
    /// The lease of waiting requests, keyed by its ID. This and the next two kinds exist from level 6.
    case waiterLease = 14
    /// A waiting request, keyed by its lease's ID and its own.
    case leasedWaiter = 15
    /// The ID of a waiting request's lease, keyed by the request's ID.
    case waiterLeaseID = 16
    /// The retention limits of the revision history; a single row.
    case historyBounds = 50
    /// The format level that all members support; a single row.
    case agreedLevel = 51
    /// The cluster membership; a single row.
    case members = 52
    /// Whether access control is enabled; a single row.
    case access = 53
    /// A user, keyed by name.
    case user = 54
    /// A role, keyed by name.
    case role = 55
    /// An access token, keyed by id.
    case token = 56
    /// A user's rate limits, keyed by user name.
    case rateLimits = 57
    /// A storage quota, keyed by prefix.
    case quota = 58
    /// The owner of a setting, keyed by its kind and name; from level 5.
    case ownerLabel = 159
    /// The history ID (the cluster's random identity), which changes when the cluster is restored from a
    /// backup; a single row.
    case history = 59
    /// The first revision after the cluster was restored from a backup; a single row.
    case firstRevision = 49
    /// The time of a compact revision that has no event; a single row, from level 4.
    case compactTime = 48
    /// The last steps of the clock; a single row, from level 5.
    case clockSteps = 47
    /// The digests that identify the log; a single row. This and the next three kinds exist from level 6.
    case logChain = 35
    /// The history that the backups have branched to; a single row.
    case backupBranch = 36
    /// The cluster's scheduled backups; a single row.
    case backupSetting = 37
    /// The identity of a backup location, keyed by a hash of its path or URL.
    case backupLocation = 38
    /// What the state was restored from; a single row, from level 5.
    case restoreOrigin = 46
    /// The timer of a lock delay after a restore, keyed by the lock's hash and its holder; from level 5.
    case restoreDelay = 45
    /// The longest time to live that the lock delay after a restore covers, by kind; from level 5.
    case longestLease = 6
    /// The filter of the delayed locks that have no `restoreDelay` row of their own, by kind; from level 5.
    case omittedLocks = 7
    /// The outcome of a request with an idempotency key, keyed by principal and key.
    case outcome = 40
    /// A request that was cancelled before it was applied, keyed by id.
    case cancelled = 41
    /// An index that orders `outcome` and `cancelled` rows by age, keyed by sequence number.
    case outcomeAge = 42
    /// The bookkeeping for the hourly expiry of stored request outcomes.
    case outcomeHours = 43
    /// A waiting request with an idempotency key, keyed by id. The value is the key of its outcome row.
    case waitingOutcome = 44
    /// The memory budget for idempotency records, finished tasks and finished jobs; a single row.
    case cacheBudget = 115
    /// The size of a large stored request outcome, keyed by sequence number.
    case largeOutcome = 116
    /// Hashes of the idempotency keys whose stored outcomes were evicted, keyed by row kind and hash bucket.
    case evictedKeys = 117

    /// A queue, keyed by name.
    case queue = 20
    /// Maps a queue's storage number (`Queue.batch`, the prefix of its message rows) to the queue's name.
    case queueBatch = 21
    /// A queue message, keyed by the queue's storage number (`Queue.batch`) and the message number.
    case message = 22
    /// A queue message's body, keyed by the queue's storage number (`Queue.batch`) and the message number.
    case messageBody = 23
    /// The index of queue messages that are ready for delivery, keyed by the queue's storage number
    /// (`Queue.batch`), priority rank and message number.
    case readyMessage = 24
    /// Maps a deduplication id to the queue message that used it, keyed by queue number and that id.
    case messageID = 25
    /// A queue's deduplication ids in order of use, keyed by queue number and message number.
    case dedupeOrder = 26
    /// An in-flight queue message, keyed by the receiving request, the queue's storage number (`Queue.batch`)
    /// and the message number.
    case inFlightMessage = 27

    /// A barrier, keyed by name.
    case barrier = 30
    /// A barrier's party, keyed by barrier name, generation and party name.
    case barrierMember = 31

    /// A task, keyed by number.
    case task = 60
    /// A task's payload, result or other large field, keyed by task number and field.
    case taskPart = 61
    /// A lane: the tasks of one kind that require the same labels, keyed by kind and labels.
    case taskLane = 62
    /// The index of ready tasks, keyed by lane (one task kind and label set), priority rank, due time and
    /// task number.
    case readyTask = 63
    /// A dependency, keyed by the numbers of the prerequisite and the dependent task.
    case taskDependent = 64
    /// Maps a deduplication id to the task that used it.
    case taskDedupe = 65
    /// Not a real row. A key of this kind encodes the numbers of the tasks that one request claimed, and is
    /// stored as the value of that request's `request` row.
    case taskClaim = 66
    /// An entry in the index of finished tasks, which is ordered by completion.
    case finishedTask = 67
    /// The task counts; a single row.
    case taskCounts = 68
    /// A worker, keyed by name.
    case worker = 69
    /// A task that a worker has claimed, keyed by worker name and task number.
    case workerClaim = 70
    /// A schedule, keyed by name.
    case schedule = 71
    /// The index of schedules, keyed by next due time and name.
    case dueSchedule = 72
    /// The timer that all schedules share; a single row.
    case scheduleTimer = 73
    /// Like `finishedTask`, for failed and cancelled tasks from level 4.
    case retryableTask = 74

    /// A job, keyed by number.
    case job = 100
    /// A job part that has been claimed, keyed by job number and part number.
    case jobPart = 101
    /// A job part's payload, keyed by job number and part number.
    case partPayload = 102
    /// A job part that was requeued, keyed by job number and part number.
    case returnedPart = 103
    /// A part that only one worker has claimed, keyed by job number, claim token and part number.
    case soleClaim = 104
    /// An entry in the index of finished jobs, which is ordered by completion.
    case finishedJob = 105
    /// The job counts; a single row.
    case jobCounts = 106

    /// A participant (a registered client process), keyed by name.
    case participant = 80
    /// A message in an inbox, keyed by inbox name and message number. This and the next kind end at level 6.
    case loggedMessage = 81
    /// The message count and size of a replicated inbox, keyed by inbox name.
    case loggedInbox = 82

    /// A topic, keyed by name. This and the next three kinds exist from level 6.
    case topic = 83
    /// A message of a sequence, keyed by the sequence's ID and the offset.
    case sequenceMessage = 84
    /// A reader's position, keyed by the sequence's ID and the reader's name.
    case cursor = 85
    /// The reply to a message, keyed like it.
    case reply = 86

    /// An inbox, keyed by name. This and the next eight kinds exist from level 6.
    case inbox = 240
    /// A message of an inbox, keyed like that of any sequence.
    case inboxMessage = 241
    /// A state of a participant, keyed alike.
    case participantState = 242
    /// The timer of a message that is on its way to a reader, keyed by inbox name and offset.
    case heldMessage = 243
    /// The sequence of atomic broadcasts; a single row.
    case broadcasts = 244
    /// An atomic broadcast, keyed like a message of any sequence.
    case broadcastMessage = 245
    /// A node's position in the atomic broadcasts, keyed by its name.
    case broadcastCursor = 246
    /// A broadcast beyond that position that the node has acknowledged, keyed by its name and the offset.
    case acknowledgedBroadcast = 247
    /// The timestamps of the last message or state; a single row.
    case messageClock = 248

    /// A group whose members share partitions, keyed by name.
    case group = 90
    /// A group's partition assignments, keyed by group name.
    case groupAssignments = 91
    /// A group member, keyed by group name and member name.
    case groupMember = 92
    /// The partitions of a fenced group member, keyed by group name and member number; from level 6.
    case fencedMember = 185

    /// The user that owns a lease, keyed by lease id.
    case leaseOwner = 130
    /// The user that waits for a lock, election or semaphore, keyed by the waiter's row key.
    case waiterOwner = 131
    /// The parent of a derived token, keyed by the derived token's id.
    case tokenParent = 132
    /// A user's last revoked logins, keyed by its name; from level 5.
    case revokedLogins = 139
    /// The last removal of a user, keyed by its name. This and the next two kinds exist from level 6.
    case removedUser = 200
    /// A role's grants on deleted namespaces, keyed by its name.
    case suspendedGrants = 201
    /// A token that is restricted to a deleted namespace, keyed by its id.
    case suspendedToken = 202
    /// Maps a task kind and deduplication id to a task. Used when a task of another kind already has the same
    /// id.
    case kindDedupe = 133

    /// A namespace, keyed by name.
    case namespace = 121
    /// A group that carries shards, keyed by its ID.
    case carrier = 137
    /// The latest division of a namespace, keyed by its name. This and the next kind exist from level 6.
    case division = 150
    /// The layouts that a namespace had before its divisions, keyed by its name.
    case shardLineage = 151
    /// The name of a deleted namespace; from level 6 with the time of its creation.
    case deletedNamespace = 122
    /// The highest Raft group ID ever assigned; a single row.
    case lastGroup = 123
    /// In a namespace, the version of the root group's access control state that it has copied; a single row.
    case mirroredAccess = 124
    /// A member's zone, memory and drain state, keyed by its ID.
    case nodePlacement = 125
    /// The settings of automatic placement; a single row.
    case placementSettings = 126
    /// In a shard, its index; a single row.
    case shardIndex = 127
    /// The resources that a member has for replicas, keyed by node ID.
    case nodeCapacity = 128
    /// In a namespace's group, its part of the size limit; a single row.
    case sizeLimit = 129
    /// A shard's usage of the quotas that span shards, keyed by its name; from level 6.
    case quotaReport = 195
    /// In a shard, the usage from which its shares of the quotas follow; a single row, from level 6.
    case quotaShares = 196
    /// The last restore or recovery of a namespace, keyed by its name.
    case restoreJob = 134
    /// The locks of a deleted or replaced group, keyed by its namespace and its own name; from level 5.
    case deletedLocks = 135
    /// The hosts that were removed without an operator's request; a single row, from level 5.
    case expiredHosts = 136
    /// The fingerprints of the members' own keys; a single row, from level 5.
    case memberKeys = 144
    /// The member that a join token may replace, keyed by the token's id. This and the next two kinds exist
    /// from level 6.
    case replaceableMember = 230
    /// The key of a host that gets its certificate from the cluster, keyed by the host's ID.
    case certifiedKey = 231
    /// The CAs of the cluster's secrets; a single row.
    case authorities = 232

    /// The indexes and counts of the service registry; a single row.
    case serviceRegistry = 160
    /// A service's index and counts, keyed by its name in lower case.
    case service = 161
    /// An instance with its checks, keyed by service, ID and node.
    case serviceInstance = 162
    /// The number of uses of a tag, keyed by service and tag.
    case serviceTag = 163
    /// An index of instances, keyed by ID, node and the instance's key.
    case instanceByID = 164
    /// An index of instances, keyed by check ID, node and the instance's key.
    case instanceByCheck = 165
    /// An index of instances, keyed by node and the instance's key.
    case instanceByNode = 166
    /// The names of the nodes whose machines have failed; a single row, from level 5.
    case failedHosts = 167

    /// An issuer of JWTs, keyed by name. This and the next four kinds exist from level 5.
    case issuer = 180
    /// An issuer's discovered keys and endpoints, keyed by its name.
    case issuerMetadata = 181
    /// A claim binding, keyed by name.
    case binding = 182
    /// The issuer and subject of a user that a binding has created, keyed by user name.
    case boundUser = 183
    /// The number of changes to issuers and bindings that revoked tokens; a single row.
    case identityEpoch = 184
    /// The time of a user's suspension, keyed by its name. This and the next four kinds exist from level 6.
    case suspension = 205
    /// A subject's newest claims, keyed by issuer and subject.
    case subject = 206
    /// An index of the users that logins have created, keyed by issuer, subject and user name.
    case subjectUser = 207
    /// The lowest `iat` with which a subject can log in, keyed by issuer and subject.
    case subjectCutoff = 208
    /// The UID of the Kubernetes service account that a binding belongs to, keyed by the binding's name.
    case boundAccount = 209

    /// A Consul session, keyed by the id of its lease.
    case session = 170
    /// The coordination counter when a session last began or ended; a single row.
    case sessionIndex = 171
    /// The timer of a key's lock delay, keyed by an empty name and the key.
    case keyLockDelay = 172
    /// A session that ends with a health check, keyed by node, check id and session id.
    case checkSession = 173
    /// The revision of the last compacted deletion below a prefix, keyed by that prefix.
    case compactedDeletion = 174
    /// The revision up to which `compactedDeletion` rows are missing; a single row.
    case deletionFloor = 175

    /// The order of a revision's writes, keyed by revision.
    case writeOrder = 140
    /// Present while the changes of the compact revision are kept; a single row.
    case keepsCompactRevision = 141
    /// A member's URL for the etcd API, keyed by its ID.
    case etcdURL = 142
    /// Present if any client may manage users while authentication is disabled; a single row.
    case openUserManagement = 143
    /// The maximum lifetime of a user's tokens.
    case tokenLifetime = 149
    /// The offset of fencing tokens from sequence numbers; a single row, from level 6.
    case tokenSeed = 190
    /// The latest time ahead of the clock from which a namespace has derived its counters; a single row.
    case counterTime = 191
}

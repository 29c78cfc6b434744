// The catalogue of all error codes. Error responses, `GET /problems` and the OpenAPI document are based on
// it. A published code never changes its meaning.

/// A stable error code that clients can switch on.
public enum ProblemCode: UInt8, Sendable, CaseIterable {
    /// The request is invalid, and no more specific code applies.
    case badRequest
    /// The request needs a single shard, but spans several.
    case crossShard
    /// The body is not the expected JSON.
    case badJSON
    /// An unknown query parameter or JSON member.
    case unknownParameter
    /// The key is empty, too long or wrongly percent-encoded.
    case badKey
    /// A duration is invalid.
    case badDuration
    /// A revision that the store has not reached.
    case futureRevision
    /// A hybrid timestamp is too far ahead of this node's clock.
    case clockAhead
    /// Credentials are missing or invalid.
    case unauthenticated
    /// The caller lacks a permission.
    case permissionDenied
    /// A state-changing request from a web page of another site.
    case originDenied
    /// The feature is not enabled on this node.
    case featureDisabled
    /// The request requires TLS.
    case encryptionNeeded
    /// The request requires a client certificate.
    case certificateNeeded
    /// Authentication is off, and the client is on another machine.
    case localOnly
    /// A request to a node-to-node route lacks the credentials that prove it comes from a cluster node.
    case unprovenPeer
    /// There is no such key.
    case keyNotFound
    /// The lease does not exist or has ended.
    case leaseNotFound
    /// No request with that idempotency key is known.
    case requestNotFound
    /// There is no such queue.
    case queueNotFound
    /// There is no such topic.
    case topicNotFound
    /// The topic has no such subscriber.
    case subscriberNotFound
    /// There is no such task.
    case taskNotFound
    /// There is no such worker.
    case workerNotFound
    /// There is no such schedule.
    case scheduleNotFound
    /// There is no such job.
    case jobNotFound
    /// The job has no such part.
    case partNotFound
    /// There is no such group.
    case groupNotFound
    /// The worker is not a member of the group.
    case notAMember
    /// Another process has joined the group under this member's name.
    case memberFenced
    /// There is no such participant.
    case participantNotFound
    /// There is no such barrier.
    case barrierNotFound
    /// The service has no such instance.
    case instanceNotFound
    /// The instance has no such health check.
    case checkNotFound
    /// The lock has no holder and no waiters.
    case lockNotFound
    /// There is no such semaphore.
    case semaphoreNotFound
    /// The election has no leader.
    case noLeaderElected
    /// There is no such member.
    case memberNotFound
    /// There is no such namespace.
    case namespaceNotFound
    /// There is no such active fault.
    case faultNotFound
    /// This node has no such snapshot.
    case snapshotNotFound
    /// The backups do not have the namespace at that time.
    case backupNotFound
    /// The namespace has no restore job.
    case restoreNotFound
    /// This node has no such event.
    case eventNotFound
    /// This node knows no such message.
    case messageNotFound
    /// There is no such user.
    case userNotFound
    /// There is no such role.
    case roleNotFound
    /// There is no such issuer.
    case issuerNotFound
    /// There is no such binding.
    case bindingNotFound
    /// There is no such token.
    case tokenNotFound
    /// The user has no limits, or the prefix has no quota.
    case limitNotFound
    /// No such path.
    case noSuchRoute
    /// The path does not support the method.
    case methodNotAllowed
    /// The request took too long to arrive.
    case requestTimeout
    /// The resource to create already exists.
    case alreadyExists
    /// Another client holds the lock or is ahead in the queue.
    case lockHeld
    /// Another candidate is the leader.
    case electionLost
    /// The semaphore has too few available permits.
    case noPermits
    /// The fencing token does not belong to the current holder.
    case notHolder
    /// What an earlier attempt of the request was granted, or its place in a queue, has ended.
    case grantEnded
    /// Leadership can't move to that member now.
    case transferRefused
    /// The receipt (the handle of a received queue message) is no longer valid.
    case receiptExpired
    /// The operation needs an empty queue.
    case queueNotEmpty
    /// A subscriber's cursor is not where the acknowledgement expects it.
    case cursorMoved
    /// The membership change would leave no quorum.
    case unsafeMembership
    /// Stopping the member would leave a group without a quorum.
    case unsafeStop
    /// The request would replace live data, and was not confirmed.
    case confirmationNeeded
    /// The state of a restore job or of its namespace does not allow the request.
    case restoreConflict
    /// The operation needs a group without members.
    case groupNotEmpty
    /// The task has already finished.
    case taskFinished
    /// The task cannot be retried.
    case taskNotRetryable
    /// The job is completed, failed or cancelled.
    case jobFinished
    /// Another worker completed this part of the job first.
    case partDone
    /// The barrier broke before all parties arrived, for example because a party's lease ended.
    case barrierBroken
    /// The request names a generation (a barrier's round, or a group assignment's version) other than the
    /// current one.
    case otherGeneration
    /// The party has not arrived at the barrier.
    case notArrived
    /// The request was cancelled before it was applied.
    case requestCancelled
    /// The role is assigned to a user, or is the built-in admin role.
    case roleInUse
    /// The change would lock out all administrators.
    case lastAdministrator
    /// No administrator has been created yet.
    case noAdministrator
    /// A node still runs a release that does not support the request.
    case upgradeUnfinished
    /// The requested revision was compacted.
    case compacted
    /// The participant's state at that time is no longer retained.
    case stateForgotten
    /// A body of known length is needed.
    case lengthRequired
    /// The condition of the request does not hold.
    case preconditionFailed
    /// The guards of a transaction do not hold.
    case txnFailed
    /// The fencing token is no longer the holder's.
    case fenceStale
    /// The body or value is over its limit.
    case contentTooLarge
    /// The request line is over its limit.
    case uriTooLong
    /// The body's type or encoding is not understood.
    case unsupportedMediaType
    /// The `Expect` header has an unsupported value.
    case expectationFailed
    /// This node is not the leader, and the request forbids forwarding.
    case notLeader
    /// The `Host` header is not an allowed host.
    case misdirectedHost
    /// The idempotency key belongs to another request.
    case idempotencyKeyReused
    /// The request is well formed but has invalid fields.
    case invalid
    /// The tasks' dependencies form a cycle.
    case circularDependency
    /// The schedule matches no real date.
    case neverFires
    /// The result has the wrong type for the job's combine function.
    case unsuitedResult
    /// A backup is damaged, encrypted, or of another store.
    case backupInvalid
    /// A rate or concurrency limit was reached.
    case rateLimited
    /// The recipient's queue is full.
    case queueFull
    /// The node has reached its limit of watches.
    case tooManyWatchers
    /// A stream's client reads too slowly.
    case slowConsumer
    /// The resource has reached its limit of waiters.
    case tooManyWaiters
    /// The limit of active faults was reached.
    case tooManyFaults
    /// The header fields are over their limit.
    case fieldsTooLarge
    /// A bug in the server.
    case `internal`
    /// This version of Parley does not support the feature.
    case notImplemented
    /// No leader is known.
    case noLeader
    /// A majority did not respond.
    case noQuorum
    /// An issuer of tokens can't be used now.
    case issuerUnavailable
    /// No replica of the namespace can serve the request yet.
    case namespaceUnavailable
    /// The backup location can't be read.
    case backupUnavailable
    /// The replica is staler than the request allows.
    case tooStale
    /// The node is stopping.
    case shuttingDown
    /// The node has stopped serving requests, because its data cannot be trusted.
    case outOfService
    /// One of the node's internal queues is full.
    case overloaded
    /// The disk has too little free space.
    case storageFull
    /// A forwarded request would have to be forwarded again.
    case forwardLoop
    /// The write may or may not have been applied.
    case outcomeUnknown
    /// The HTTP version is not supported.
    case versionNotSupported
    /// A limit on coordination resources, or a prefix quota, was reached.
    case quotaExceeded
    /// A node has too little memory.
    case memoryFull
}

/// Whether a failed write took effect.
public enum Applied: String, Sendable {
    /// The write was not applied and never will be.
    case no
    /// The write may have been applied, or may still be.
    case unknown
}

/// Whether a failed request may be retried.
public enum Retry: String, Sendable {
    /// Retrying the request is safe.
    case safe
    /// Retrying is safe only with an idempotency key.
    case withIdempotencyKey = "with_idempotency_key"
    /// The same request will fail in the same way.
    case no
}

extension ProblemCode {
    /// The catalogue entry of one code.
    public struct Entry: Sendable {
        /// The code that the entry belongs to.
        public let code: ProblemCode
        /// The code as it appears in responses.
        public let name: String
        /// The HTTP status.
        public let status: Int
        /// A short, human-readable title.
        public let title: String
        /// Whether the write took effect.
        public let applied: Applied
        /// Whether the request may be retried.
        public let retry: Retry
        /// The cause of the error.
        public let cause: String
        /// The recommended action.
        public let remedy: String
        /// A request that produces this error.
        public let example: String
    }

    /// This code's catalogue entry.
    public var entry: Entry { Self.catalogue[Int(rawValue)] }

    /// The code as it appears in responses, such as `key_not_found`.
    public var name: String { entry.name }

    /// The HTTP status that goes with this code.
    public var status: Int { entry.status }

    /// Looks up a code by its name.
    public init?(name: some StringProtocol) {
        guard let entry = Self.catalogue.first(where: { $0.name == name }) else { return nil }
        self = entry.code
    }

    /// Every code with its explanation, in the order of the cases.
    public static let catalogue: [Entry] = requestErrors + stateErrors + serverErrors
}

package import Store

/// An error of the etcd API. Clients match the texts that begin with `etcdserver:`, so those must not change.
package struct EtcdError: Error, Sendable, Equatable {
    /// The gRPC status codes.
    package enum Code: Int, Sendable {
        case canceled = 1
        case unknown, invalidArgument, deadlineExceeded, notFound, alreadyExists, permissionDenied
        case resourceExhausted, failedPrecondition, aborted, outOfRange, unimplemented, `internal`
        case unavailable, dataLoss, unauthenticated

        /// The status with which the JSON gateway reports the code.
        package var http: (status: Int, reason: String) {
            switch self {
            case .invalidArgument, .failedPrecondition, .outOfRange: (400, "Bad Request")
            case .unauthenticated: (401, "Unauthorized")
            case .permissionDenied: (403, "Forbidden")
            case .notFound: (404, "Not Found")
            case .canceled: (408, "Request Timeout")
            case .alreadyExists, .aborted: (409, "Conflict")
            case .resourceExhausted: (429, "Too Many Requests")
            case .unknown, .internal, .dataLoss: (500, "Internal Server Error")
            case .unimplemented: (501, "Not Implemented")
            case .unavailable: (503, "Service Unavailable")
            case .deadlineExceeded: (504, "Gateway Timeout")
            }
        }

        /// The name in metrics and in the reason for a cancelled watch.
        package var name: String { "\(self)".prefix(1).uppercased() + "\(self)".dropFirst() }
    }

    package let code: Code
    package let message: String
    /// The seconds after which to retry. Only the gateway reports them, and they do not affect equality.
    package var retryAfter: Int = 1

    package init(_ code: Code, _ message: String) { (self.code, self.message) = (code, message) }

    private init(_ code: Code, etcd text: String) { self.init(code, "etcdserver: " + text) }

    package static func == (a: EtcdError, b: EtcdError) -> Bool { a.code == b.code && a.message == b.message }

    /// The form of the error after which clients reconnect. clientv3 and jetcd give up a watch after most
    /// other codes, and after "no leader".
    var retryable: EtcdError { self == .noLeader ? .unhealthy : EtcdError(.unavailable, message) }

    static func invalidArgument(_ message: String) -> EtcdError { EtcdError(.invalidArgument, message) }

    static func badProtobuf(_ reason: String) -> EtcdError {
        EtcdError(.internal, "grpc: error unmarshalling request: \(reason)")
    }

    static let emptyKey = EtcdError(.invalidArgument, etcd: "key is not provided")
    static let keyNotFound = EtcdError(.invalidArgument, etcd: "key not found")
    static let valueProvided = EtcdError(.invalidArgument, etcd: "value is provided")
    static let leaseProvided = EtcdError(.invalidArgument, etcd: "lease is provided")
    static let tooManyOperations = EtcdError(.invalidArgument, etcd: "too many operations in txn request")
    static let duplicateKey = EtcdError(.invalidArgument, etcd: "duplicate key given in txn request")
    static let invalidSortOption = EtcdError(.invalidArgument, etcd: "invalid sort option")
    static let requestTooLarge = EtcdError(.invalidArgument, etcd: "request is too large")
    static let compacted = EtcdError(.outOfRange, etcd: "mvcc: required revision has been compacted")
    static let futureRevision = EtcdError(.outOfRange, etcd: "mvcc: required revision is a future revision")
    package static let noSpace = EtcdError(.resourceExhausted, etcd: "mvcc: database space exceeded")
    package static let tooManyRequests = EtcdError(.resourceExhausted, etcd: "too many requests")
    static let responseTooLarge = EtcdError(
        .resourceExhausted,
        "the response does not fit in the node's free memory (--memory-limit): set a limit")

    static let responseLost = EtcdError(
        .unavailable, "the write was applied, but its response does not fit in the node's free memory")

    static let leaseNotFound = EtcdError(.notFound, etcd: "requested lease not found")
    static let leaseExists = EtcdError(.failedPrecondition, etcd: "lease already exists")
    static let leaseTTLTooLarge = EtcdError(.outOfRange, etcd: "too large lease TTL")

    static let memberNotFound = EtcdError(.notFound, etcd: "member not found")
    static let badMemberURLs = EtcdError(.invalidArgument, etcd: "given member URLs are invalid")
    static let notLearner = EtcdError(.failedPrecondition, etcd: "can only promote a learner member")
    static let notLeader = EtcdError(.failedPrecondition, etcd: "not leader")
    static let badTransferee = EtcdError(.failedPrecondition, etcd: "bad leader transferee")
    static let badDowngrade = EtcdError(.invalidArgument, etcd: "invalid downgrade target version")

    package static let emptyUserName = EtcdError(.invalidArgument, etcd: "user name is empty")
    static let emptyRoleName = EtcdError(.invalidArgument, etcd: "role name is empty")
    package static let wrongPassword = EtcdError(
        .invalidArgument, etcd: "authentication failed, invalid user ID or password")
    package static let invalidToken = EtcdError(.unauthenticated, etcd: "invalid auth token")
    package static let permissionDenied = EtcdError(.permissionDenied, etcd: "permission denied")
    package static let authNotEnabled = EtcdError(.failedPrecondition, etcd: "authentication is not enabled")
    static let noRootUser = EtcdError(.failedPrecondition, etcd: "root user does not exist")
    static let noRootRole = EtcdError(.failedPrecondition, etcd: "root user does not have root role")
    static let userExists = EtcdError(.failedPrecondition, etcd: "user name already exists")
    static let userNotFound = EtcdError(.failedPrecondition, etcd: "user name not found")
    static let roleExists = EtcdError(.failedPrecondition, etcd: "role name already exists")
    static let roleNotFound = EtcdError(.failedPrecondition, etcd: "role name not found")
    static let roleNotGranted = EtcdError(.failedPrecondition, etcd: "role is not granted to the user")
    static let permissionNotGranted = EtcdError(
        .failedPrecondition, etcd: "permission is not granted to the role")
    static let invalidAuthManagement = EtcdError(.invalidArgument, etcd: "invalid auth management")

    package static let noLeader = EtcdError(.unavailable, etcd: "no leader")
    package static let overloaded: EtcdError = EtcdError(.unavailable, "the node is overloaded; retry later")
    package static let timedOut = EtcdError(.unavailable, etcd: "request timed out")
    package static let stopped = EtcdError(.unavailable, etcd: "server stopped")
    package static let unhealthy = EtcdError(.unavailable, etcd: "unhealthy cluster")

    init(_ error: ReadError) {
        switch error {
        case .compacted: self = .compacted
        case .future: self = .futureRevision
        }
    }

    package init(_ rejection: Rejection) {
        switch rejection {
        case .keyNotFound: self = .keyNotFound
        case .compacted: self = .compacted
        case .futureRevision: self = .futureRevision
        case .preconditionFailed: self.init(.failedPrecondition, "the store is not at the expected revision")
        case .transaction(.overlap): self = .duplicateKey
        case .transaction(.readLimitExceeded):
            self = .invalidArgument(
                "a request that writes may read at most \(RangeTransaction.maxVisitedKeys) keys and return "
                    + "\(RangeTransaction.maxReturnedBytes >> 20) MiB")
        case .coordination(.leaseNotFound): self = .leaseNotFound
        case .coordination(.lock(.delayedKey(_, let delay))): self.init(.unavailable, delay.explanation())
        case .coordination(.leaseExists): self = .leaseExists
        case .coordination(.lockedBySession):
            self.init(.failedPrecondition, "a Consul session has locked the key, so it takes no other lease")
        case .coordination(.full), .coordination(.namespace(.overLimit)): self = .noSpace
        case .coordination(.access(let rejection)): self.init(rejection)
        case .coordination(.member(.notFound)): self = .memberNotFound
        case .coordination(.member(.duplicateURL)):
            self.init(.failedPrecondition, etcd: "Peer URLs already exists")
        case .coordination(.member(.noVoter)):
            self.init(.failedPrecondition, "the cluster would have no voter")
        case .coordination(.namespace):
            self.init(.failedPrecondition, "namespaces depend on this member: drain it first")
        default: self.init(.internal, "the request was rejected: \(rejection)")
        }
    }

    init(_ rejection: AccessRejection) {
        switch rejection {
        case .unknownPrincipal: self = .invalidToken
        case .userNotFound: self = .userNotFound
        case .roleNotFound: self = .roleNotFound
        case .roleInBinding(_, let binding):
            self.init(.failedPrecondition, "the binding '\(binding)' still gives the role to a group")
        case .lastAdministrator: self = .invalidAuthManagement
        case .overQuota, .overQuotaShare: self = .noSpace
        case .tooMany(let maximum): self.init(.resourceExhausted, "the limit of \(maximum) has been reached")
        default: self = .permissionDenied
        }
    }
}

// The public names of earlier releases, which keep existing programs compiling.

public import JSON
public import Primitives

// MARK: - Types

/// The former name of ``ParleyRequest``.
@available(*, deprecated, renamed: "ParleyRequest")
public typealias Call = ParleyRequest

/// The former name of ``ParleyResponse``.
@available(*, deprecated, renamed: "ParleyResponse")
public typealias Answer = ParleyResponse

/// The former name of ``TransportResult``.
@available(*, deprecated, renamed: "TransportResult")
public typealias Attempt = TransportResult

/// The former name of ``DiffPage``.
@available(*, deprecated, renamed: "DiffPage")
public typealias DifferencePage = DiffPage

/// The former name of ``LeaseOptions``.
@available(*, deprecated, renamed: "LeaseOptions")
public typealias LeaseWish = LeaseOptions

/// The former name of ``LeaseInfo``.
@available(*, deprecated, renamed: "LeaseInfo")
public typealias LeaseReport = LeaseInfo

/// The former name of ``LockKind``.
@available(*, deprecated, renamed: "LockKind")
public typealias SeatKind = LockKind

/// The former name of ``LockAcquireResult``.
@available(*, deprecated, renamed: "LockAcquireResult")
public typealias SeatAnswer = LockAcquireResult

/// The former name of ``TaskClaim``.
@available(*, deprecated, renamed: "TaskClaim")
public typealias TaskHandout = TaskClaim

/// The former name of ``TaskClaimResult``.
@available(*, deprecated, renamed: "TaskClaimResult")
public typealias TaskAnswer = TaskClaimResult

// MARK: - Members

extension ParleyRequest {
    /// The former name of ``init(_:_:query:headers:body:)``.
    @available(*, deprecated, renamed: "init(_:_:query:headers:body:)")
    public init(
        _ method: String, _ path: String, query: [(name: String, value: String?)] = [],
        fields: [(name: String, value: String)], body: [UInt8]? = nil
    ) {
        self.init(method, path, query: query, headers: fields, body: body)
    }

    /// The former name of ``headers``.
    @available(*, deprecated, renamed: "headers")
    public var fields: [(name: String, value: String)] {
        get { headers }
        set { headers = newValue }
    }

    /// The former name of ``isIdempotent``.
    @available(*, deprecated, renamed: "isIdempotent")
    public var mayRepeat: Bool {
        get { isIdempotent }
        set { isIdempotent = newValue }
    }
}

extension ParleyResponse {
    /// The former name of ``init(status:headers:body:endpoint:)``.
    @available(*, deprecated, renamed: "init(status:headers:body:endpoint:)")
    public init(status: Int, fields: [(name: String, value: String)], body: [UInt8], endpoint: Endpoint) {
        self.init(status: status, headers: fields, body: body, endpoint: endpoint)
    }

    /// The former name of ``headers``.
    @available(*, deprecated, renamed: "headers")
    public var fields: [(name: String, value: String)] {
        get { headers }
        set { headers = newValue }
    }

    /// The former name of ``header(_:)``.
    @available(*, deprecated, renamed: "header(_:)")
    public func field(_ name: String) -> String? { header(name) }

    /// The former name of ``integerHeader(_:)``.
    @available(*, deprecated, renamed: "integerHeader(_:)")
    public func number(_ name: String) -> UInt64? { integerHeader(name) }
}

extension TaskReport {
    /// The former name of ``maxResultBytes``.
    @available(*, deprecated, renamed: "maxResultBytes")
    public static var resultBytes: Int { maxResultBytes }

    /// The former name of ``maxReasonBytes``.
    @available(*, deprecated, renamed: "maxReasonBytes")
    public static var reasonBytes: Int { maxReasonBytes }
}

extension String {
    /// The former name of `init(rawBytes:)`.
    @available(*, deprecated, renamed: "init(rawBytes:)")
    public init(standingFor bytes: [UInt8]) { self.init(rawBytes: bytes) }

    /// The former name of `isValidUTF8`.
    @available(*, deprecated, renamed: "isValidUTF8")
    public var isText: Bool { isValidUTF8 }
}

extension ClusterClient {
    /// The former name of the generic parameter `ClientTransport`.
    @available(*, deprecated, renamed: "ClientTransport")
    public typealias Carrier = ClientTransport

    /// The former name of ``init(endpoints:timeout:transport:)``.
    @available(*, deprecated, renamed: "init(endpoints:timeout:transport:)")
    public init(endpoints: [Endpoint], timeout: Instant.TimeAmount, carrier: ClientTransport) {
        self.init(endpoints: endpoints, timeout: timeout, transport: carrier)
    }

    /// The former name of ``sendChecked(_:)``.
    @available(*, deprecated, renamed: "sendChecked(_:)")
    public mutating func succeed(_ request: ParleyRequest) throws(ClientError) -> ParleyResponse {
        try sendChecked(request)
    }

    /// The former name of ``send(_:to:)``.
    @available(*, deprecated, renamed: "send(_:to:)")
    public mutating func ask(_ request: ParleyRequest, at endpoint: Endpoint) -> TransportResult {
        send(request, to: endpoint)
    }

    /// The former name of ``sendWithRetries(_:to:)``.
    @available(*, deprecated, renamed: "sendWithRetries(_:to:)")
    public mutating func askWithRetries(_ request: ParleyRequest, at endpoint: Endpoint) -> TransportResult {
        sendWithRetries(request, to: endpoint)
    }

    /// The former name of ``membersFromLeader(among:)``.
    @available(*, deprecated, renamed: "membersFromLeader(among:)")
    public mutating func leadersMembers(among members: [JSONValue]) -> [JSONValue]? {
        membersFromLeader(among: members)
    }

    /// The former name of ``diff(prefix:from:to:keysOnly:limit:cursor:)``.
    @available(*, deprecated, renamed: "diff(prefix:from:to:keysOnly:limit:cursor:)")
    public mutating func difference(
        prefix: [UInt8], from: String, to: String?, keysOnly: Bool, limit: Int, cursor: String? = nil
    ) throws(ClientError) -> DiffPage {
        try diff(prefix: prefix, from: from, to: to, keysOnly: keysOnly, limit: limit, cursor: cursor)
    }

    /// The former name of ``bulkImport(lines:count:idempotencyKey:)``.
    @available(*, deprecated, renamed: "bulkImport(lines:count:idempotencyKey:)")
    public mutating func store(lines: [UInt8], count: Int, key: String) throws(ClientError) -> ImportReport {
        try bulkImport(lines: lines, count: count, idempotencyKey: key)
    }

    /// The former name of ``acquire(_:_:query:idempotencyKey:at:)``.
    @available(*, deprecated, renamed: "acquire(_:_:query:idempotencyKey:at:)")
    public mutating func acquire(
        _ kind: LockKind, _ name: String, query: [(name: String, value: String?)], key: String,
        at endpoint: Endpoint
    ) throws(ClientError) -> LockAcquireResult {
        try acquire(kind, name, query: query, idempotencyKey: key, at: endpoint)
    }

    /// The former name of ``claimTask(for:kinds:wait:idempotencyKey:at:)``.
    @available(*, deprecated, renamed: "claimTask(for:kinds:wait:idempotencyKey:at:)")
    public mutating func claimTask(
        for worker: String, kinds: [String], wait: Instant.TimeAmount, key: String, at endpoint: Endpoint
    ) throws(ClientError) -> TaskClaimResult {
        try claimTask(for: worker, kinds: kinds, wait: wait, idempotencyKey: key, at: endpoint)
    }

    /// The former name of ``report(_:of:idempotencyKey:)``.
    @available(*, deprecated, renamed: "report(_:of:idempotencyKey:)")
    public mutating func report(_ update: TaskReport, of task: TaskClaim, key: String) throws(ClientError) {
        try report(update, of: task, idempotencyKey: key)
    }

    /// The former name of ``register(worker:timeToLive:capacity:labels:idempotencyKey:)``.
    @available(*, deprecated, renamed: "register(worker:timeToLive:capacity:labels:idempotencyKey:)")
    @discardableResult
    public mutating func register(
        worker: String, timeToLive: Instant.TimeAmount, capacity: Int, labels: [String], key: String?
    ) throws(ClientError) -> (lease: String, isNew: Bool) {
        try register(
            worker: worker, timeToLive: timeToLive, capacity: capacity, labels: labels, idempotencyKey: key)
    }
}

// MARK: - Standard names of enum cases

// The cases keep their names, because renaming one would break exhaustive switches in existing programs.

extension ClientError {
    /// Returns ``refused(_:)``.
    public static func rejected(_ problem: Problem) -> Self { .refused(problem) }
}

extension TransportResult {
    /// Returns ``answered(_:)``.
    public static func response(_ response: ParleyResponse) -> Self { .answered(response) }
}

extension LockAcquireResult {
    /// Returns ``inVain(_:)``.
    public static func notAcquired(_ problem: Problem) -> Self { .inVain(problem) }

    /// Returns ``open(_:)``.
    public static func pending(_ reason: String) -> Self { .open(reason) }
}

extension TaskClaimResult {
    /// Returns ``open(_:)``.
    public static func pending(_ reason: String) -> Self { .open(reason) }
}

extension KeyLease {
    /// Returns ``own(_:)``.
    public static func dedicated(_ timeToLive: Instant.TimeAmount) -> Self { .own(timeToLive) }

    /// Returns ``kept``.
    public static var unchanged: Self { .kept }
}

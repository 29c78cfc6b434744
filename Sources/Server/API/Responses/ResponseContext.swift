// The node state that every response reports in its headers.

public import HTTP
public import Primitives

/// The node's state at the time of a response.
public struct ResponseContext: Sendable {
    /// The consistency level of a read, as reported in `Parley-Consistency`.
    public enum Consistency: String, Sendable { case linearizable, stale }

    /// The leader, as far as this node knows.
    public struct Leader: Sendable, Equatable {
        package var name: String
        /// The leader's client URL, without a trailing slash.
        public var url: String
        /// Creates a value with the leader's name and URL.
        public init(name: String, url: String) {
            self.name = name
            self.url = url
        }
    }

    /// The timing breakdown for `?explain`.
    public struct Explanation: Sendable, Equatable {
        /// One stage of the request and how long it took.
        public struct Stage: Sendable, Equatable {
            /// The stage's name, such as `fsync`.
            public var name: String
            /// The stage's duration.
            public var duration: Instant.TimeAmount
            /// Creates a stage.
            public init(name: String, duration: Instant.TimeAmount) {
                self.name = name
                self.duration = duration
            }
        }
        /// The stages, in order.
        public var stages: [Stage]
        /// The names of the members that had the write on disk when it was committed.
        public var acknowledgedBy: [String]
        /// Creates an explanation.
        public init(stages: [Stage] = [], acknowledgedBy: [String] = []) {
            self.stages = stages
            self.acknowledgedBy = acknowledgedBy
        }
    }

    /// The revision that this node has applied.
    public var revision: Revision
    /// The node's term.
    public var term: Term
    /// The current leader, if known.
    public let leader: Leader?
    /// The request's ID, if one was assigned.
    public var requestID: RequestID?
    /// The consistency level at which a read was served.
    public var consistency: Consistency?
    /// For stale reads, an upper bound on the age of this node's state.
    public var lagMilliseconds: Int64?
    /// The node that served a forwarded request.
    public var servedBy: String?
    /// The timing breakdown, if requested.
    public var explanation: Explanation?
    /// A function that returns the milliseconds left on a replicated timer, such as a lease's, given the
    /// timer's number. It uses this node's clock.
    public var timeLeft: (@Sendable (UInt64) -> Int64?)?

    /// Set if the response grants something, such as a lock or a claim.
    package var validity: GrantValidity?

    /// Whether the response is being rendered off the event loop, where slow work is allowed.
    public var isOffloaded = false
    /// The memory that is reserved for the response. A page ends early to stay within it.
    public var reservedBytes: Int = .max
    /// Whether the caller accepts ``ReadResult/pending(bytes:render:)``.
    public var defersRendering: Bool = false

    /// A context for another thread. The replica would have to copy timers that such a thread still holds.
    package var withoutTimers: ResponseContext {
        var context: ResponseContext = self
        context.timeLeft = nil
        return context
    }

    /// This node's wall-clock time, used to reject reads at a future time. If nil, only the latest timestamp
    /// in the replicated state is used.
    public var time: WallTime?

    /// Creates a context with the fields that every response needs.
    public init(revision: Revision, term: Term = .zero, leader: Leader? = nil) {
        self.revision = revision
        self.term = term
        self.leader = leader
    }
}

extension HTTPAPI {
    /// Adds the standard headers to a response that was built without the node's state, such as
    /// ``Plan/response(_:)``.
    public func complete(_ response: inout HTTP.Response, context: ResponseContext) {
        response.setField("Parley-Node", settings.nodeName)
        response.setField("Parley-Revision", context.revision.rawValue)
        if response.status >= 400, let requestID = context.requestID {
            response.setField("Parley-Request-Id", requestID.description)
        }
    }

    /// Adds the `Parley-*` headers that every response has.
    func addStandardHeaders(
        to response: inout HTTP.Response, revision: Revision, traits: RequestTraits, context: ResponseContext
    ) {
        response.addField("Parley-Node", settings.nodeName)
        response.addFields {
            $0.add("Parley-Revision", revision.rawValue)
            switch context.consistency {
            case .linearizable: $0.add("Parley-Consistency", "linearizable")
            case .stale:
                $0.add("Parley-Consistency", "stale")
                if let lag = context.lagMilliseconds { $0.add("Parley-Lag-Ms", UInt64(clamping: lag)) }
            case nil: break
            }
        }
        if let servedBy = context.servedBy { response.setField("Parley-Served-By", servedBy) }
        if traits.allowedOrigin != nil { addCORSHeaders(to: &response, traits: traits) }
        if traits.flags.contains(.explain) { explain(to: &response, context: context) }
    }

    private func explain(to response: inout HTTP.Response, context: ResponseContext) {
        if let leader = context.leader { response.setField("Parley-Leader", leader.name) }
        response.setField("Parley-Term", context.term.rawValue)
        guard let stages = context.explanation?.stages, !stages.isEmpty else { return }
        let parts = stages.map { stage in
            let microseconds = max(0, stage.duration.microseconds)
            let fraction = String(1000 + microseconds % 1000).dropFirst()
            return "\(stage.name);dur=\(microseconds / 1000).\(fraction)"
        }
        response.setField("Server-Timing", parts.joined(separator: ", "))
    }

    /// Adds the CORS headers for an allowed origin.
    func addCORSHeaders(to response: inout HTTP.Response, traits: RequestTraits) {
        guard let origin = traits.allowedOrigin else { return }
        response.setField("Access-Control-Allow-Origin", origin)
        response.setField("Vary", "Origin")
        response.setField("Access-Control-Expose-Headers", HTTPAPI.exposedHeaders)
    }

    /// The response headers that scripts on allowed origins may read. Each is listed by name, because CORS
    /// has no prefix patterns such as `Parley-*` (Fetch standard).
    static let exposedHeaders =
        "ETag, Retry-After, Link, Location, Parley-Node, Parley-Revision, Parley-Request-Id, "
        + "Parley-Revision-Time, Parley-Consistency, Parley-Lag-Ms, Parley-Served-By, Parley-Warning, "
        + "Parley-Create-Revision, Parley-Key-Version, Parley-Lease, Parley-Leader, Parley-Term, "
        + "Parley-Message-Id, Parley-Receipt, Parley-Attempt, Parley-Enqueued-At, Parley-Traceparent, "
        + "Parley-Valid-Ms, "
        + "Parley-History, Parley-Shard, Idempotent-Replayed, Server-Timing, traceparent"
}

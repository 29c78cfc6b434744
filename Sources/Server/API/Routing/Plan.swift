// A plan is a parsed request. It holds everything needed to execute the request and render the response, so
// the HTTP request is not needed again.

public import Clocks
public import HTTP
public import Primitives
public import Store
public import Watches

/// The work that the node must do for a request. Rare and large cases are boxed, so that it is cheap to move.
public enum Plan: Sendable {
    /// The response is ready. The node passes it through ``HTTPAPI/complete(_:context:)`` and sends it.
    case response(HTTP.Response)
    /// Commit and apply a command, then render its outcome.
    case write(WritePlan)
    /// Commit several commands in order, then render all outcomes.
    indirect case importLines(ImportPlan)
    /// Wait until this node can serve the requested consistency level, then render the response from the
    /// keyspace.
    case read(ReadPlan)
    /// Collect this node's status, then render it.
    indirect case local(LocalPlan)
    /// Transfer leadership.
    indirect case transfer(TransferPlan)
    /// Deliver a message to other nodes' inboxes.
    indirect case message(MessagePlan)
    /// Deliver several messages, in order.
    indirect case messages([MessagePlan], RequestTraits)
    /// Report a message's delivery status.
    case messageRecord(RequestID, RequestTraits)
    /// Publish, list or stream events.
    indirect case events(EventPlan)
    /// Stream the state transitions of the node's algorithms.
    indirect case transitions(TransitionPlan)
    /// List or stream the audit log.
    indirect case audit(AuditPlan)
    /// Broadcast a message over the peer links.
    indirect case broadcast(BroadcastPlan)
    /// Inject, remove or list faults.
    indirect case fault(FaultPlan)
    /// Hash a password or generate a token, then commit and apply the write.
    indirect case secret(SecretPlan)
    /// Serve the CAs, create a join token, admit a node, or issue its certificate.
    indirect case join(JoinPlan)
    /// Start a restore or a recovery of a namespace, or accept a part of its backup.
    indirect case restore(RestorePlan)
    /// The request body has not been parsed yet. The node must authenticate the client first, and then parse
    /// the request again.
    case deferred(RouteIndex)
}

/// The client's response preferences and the request's origin.
public struct RequestTraits: Sendable, Equatable {
    /// Boolean response preferences.
    public struct Flags: OptionSet, Sendable {
        /// The bit mask.
        public let rawValue: UInt16
        /// Creates a set from a bit mask.
        public init(rawValue: UInt16) { self.rawValue = rawValue }
        /// The method is HEAD, so the response body is not sent.
        public static let isHead = Flags(rawValue: 1)
        /// `Accept: text/plain`: errors are rendered as one line of text.
        public static let wantsText = Flags(rawValue: 2)
        /// `?pretty`: JSON is indented.
        public static let pretty = Flags(rawValue: 4)
        /// `Prefer: return=minimal`: no body after a write.
        public static let minimal = Flags(rawValue: 8)
        /// `?explain`: leader, term and timings are added.
        public static let explain = Flags(rawValue: 16)
        /// `Accept: application/x-ndjson`: lists are rendered as NDJSON.
        public static let lines = Flags(rawValue: 32)
        /// `Accept: text/event-stream`: temporary errors are rendered as a short event stream.
        public static let events = Flags(rawValue: 64)
        /// `Sec-Fetch-Dest: empty`: a script sent the request, so the browser should not prompt for a
        /// password.
        public static let isFromScript = Flags(rawValue: 128)
    }

    /// The response preferences.
    public var flags: Flags
    /// The value for `Access-Control-Allow-Origin`, if the request came from an allowed origin.
    public var allowedOrigin: String?

    /// Creates traits, by default without any preferences.
    public init(flags: Flags = [], allowedOrigin: String? = nil) {
        self.flags = flags
        self.allowedOrigin = allowedOrigin
    }
}

/// How a node that is not the leader handles a write.
public enum Routing: Sendable, Equatable {
    /// Forward the write to the leader and relay the outcome.
    case forward
    /// Respond with a 307 redirect to the leader (``HTTPAPI/redirect(target:traits:context:)``).
    case redirect
    /// Respond with 421 `not_leader`.
    case never
}

/// The consistency requirements of a read.
public struct ReadConsistency: Sendable, Equatable {
    /// A read's consistency level.
    public enum Level: Sendable, Equatable {
        /// The read sees every write that completed before the request began.
        case linearizable
        /// The read sees a past state, no older than `maxLag` if that is set.
        case stale(maxLag: Instant.TimeAmount?, orLinearizable: Bool)
    }

    /// The consistency level.
    public var level: Level
    /// Wait until the node has applied at least this revision.
    public var minRevision: Revision?
    /// The timeout for meeting these requirements.
    public var timeout: Instant.TimeAmount

    /// Creates the requirements.
    public init(level: Level, minRevision: Revision? = nil, timeout: Instant.TimeAmount) {
        self.level = level
        self.minRevision = minRevision
        self.timeout = timeout
    }
}

/// A read of the keyspace.
public struct ReadPlan: Sendable {
    /// The data that a read returns. Most cases are boxed, so that a key query is cheap to move.
    public enum Target: Sendable {
        /// One key.
        case key(KeyQuery)
        /// The versions of one key.
        indirect case history(HistoryQuery)
        /// A range of keys.
        indirect case range(RangeQuery)
        /// A transaction that is evaluated but not committed.
        case transaction(Transaction)
        /// A stream of key changes.
        indirect case watch(WatchQuery)
        /// The changes between two revisions.
        indirect case difference(DiffQuery)
        /// The retention settings of the revision history.
        case compaction
        /// A stream of a lock's or election's state.
        indirect case lockWatch(LockWatch)
        /// The outcome of an earlier request, with its ID as the client wrote it.
        case request(RequestReference, displayID: [UInt8])
        /// A read that includes the closure that renders its response.
        indirect case query(ReadQuery)

        /// Whether the response includes a timer's remaining time.
        public var showsTimers: Bool {
            switch self {
            case .range: true
            case .query(let query): query.showsTimers
            case .key, .history, .transaction, .request, .watch, .lockWatch, .difference, .compaction: false
            }
        }
    }

    /// The data to read.
    public var target: Target
    /// The consistency requirements.
    public var freshness: ReadConsistency
    /// The long-poll timeout; nil if the read does not wait.
    public var wait: Instant.TimeAmount?
    /// The client's response preferences.
    public var traits: RequestTraits
    /// The time to read at, instead of a revision.
    var at: WallTime?

    /// Whether the read needs past revisions as well as the current state.
    public var needsHistory: Bool {
        if at != nil { return true }
        return switch target {
        case .key(let query): query.revision != nil || query.after != nil
        case .range(let query): query.revision != nil || query.after != nil
        case .history, .difference, .compaction: true
        case .transaction, .watch, .lockWatch, .request, .query: false
        }
    }

    /// The latest revision that the client claims to have seen. If this cluster never reached that revision,
    /// it must have been restored or recreated.
    public var knownRevision: Revision {
        let seen: Revision? =
            switch target {
            case .key(let query): query.after
            case .range(let query): query.after
            case .watch(let query): query.lastSeenRevision
            case .history, .transaction, .difference, .compaction, .lockWatch, .request, .query: nil
            }
        return max(seen ?? .zero, freshness.minRevision ?? .zero)
    }
}

/// A read of one key.
public struct KeyQuery: Sendable {
    package let key: [UInt8]
    /// The revision to read at; nil for the current one.
    public var revision: Revision?
    /// Whether to return JSON with the key's metadata instead of the raw value.
    var meta = false
    /// For a conditional read or long poll: the key counts as changed only if it was modified after this
    /// revision.
    var after: Revision?
    /// The `If-None-Match` entity tags. The key counts as unchanged if its revision matches one of them.
    var ifNoneMatch: EntityTags?
    /// The read fails with 412 unless the key matches one of these tags.
    var ifMatch: EntityTags?
}

/// A read of one key's versions, oldest first.
public struct HistoryQuery: Sendable {
    package let key: [UInt8]
    let limit: Int
    /// Lists only versions after this revision.
    let after: Revision?
    /// Lists only versions up to this revision; nil for no bound.
    var last: Revision?
    /// The request's query without the cursor, for the link to the next page.
    let link: PageLink
}

/// A read of a key range.
public struct RangeQuery: Sendable {
    /// The sort field of a listing.
    public enum Sort: String, Sendable { case key, revision, create, version, value }
    /// Whether a listing returns keys with values, only keys, or only a count.
    enum Content: Sendable { case items, keys, count }

    /// The router sets this header to the number of shards, for a list of one shard that a division has made.
    static let layoutHeader: String = "parley-page-layout"

    /// The value of that header, which ties the page tokens to the keys that the shard has now.
    var layout: UInt64?
    /// The key range.
    public let range: KeyRange
    /// The revision to read at; nil for the current one.
    public var revision: Revision?
    var content = Content.items
    /// Keys that contain this delimiter after the prefix are grouped into common prefixes.
    var delimiter: [UInt8]?
    /// The page size; nil for no limit, which only NDJSON allows.
    var limit: Int?
    var sort = Sort.key
    var descending = false
    /// Lists only keys modified after this revision.
    var since: Revision?
    /// For a conditional read or long poll: the range counts as changed only if one of its keys was modified
    /// after this revision.
    var after: Revision?
    var position: CursorPosition?
    /// The length in bytes of the `prefix` parameter. The search for the delimiter in each key starts after
    /// that many bytes.
    var prefixCount = 0
    /// A lower limit on the page's bytes than the node's own, for a node that merges the lists of shards.
    var maxBytes = Int.max
    let link: PageLink
}

/// A request that is served from this node's own state and its view of the cluster.
public struct LocalPlan: Sendable {
    /// The node-local operations.
    public enum View: Sendable, Equatable {
        /// The state of the named node, or of this one.
        case state(node: String?)
        /// The node's clocks. Some queries advance them.
        case clock(ClockQuery)
        /// The node's gossip membership view and counters.
        case gossip
        /// The failure detector's diagnosis of each peer.
        case detector
        /// `doctor` is the cluster's diagnostic report. `verify` compares the hashes of the replicas' states.
        case doctor, verify
        /// Whether the member of this name may be stopped.
        case stopCheck(String)
        /// Namespaces with the health of their shards.
        case namespaces(NamespaceQuery)
        /// The sources of the node's load.
        case top(TopQuery)
        /// The cluster as a whole.
        case cluster
        /// All members.
        case members
        /// One member.
        case member(String)
        /// The current leader or, for load balancers, whether this node is the leader.
        case leader(onlyHere: Bool)
        /// The complete Raft state.
        case raft
        /// Log entries, starting at an index.
        case raftLog(from: LogIndex?, limit: Int)
        /// The latest Raft role changes. With `wait`, the response waits for the next one.
        case transitions(limit: Int, wait: Instant.TimeAmount?)
        /// A liveness, readiness or startup probe.
        case probe(ProbeQuery)
        /// The health summary in etcd's format, or the full document.
        case health(full: Bool)
        /// The metrics, in OpenMetrics or Prometheus text format.
        case metrics(openMetrics: Bool)
        /// The last hour of the main metrics, of this node or of all members.
        case metricsHistory, clusterMetrics
        /// The messages in a participant's inbox.
        case inbox(InboxQuery)
        /// Removes messages from an inbox.
        case acknowledge(InboxAcknowledgement)
        /// Backups of the replicated state.
        case backup(BackupQuery)
    }

    /// The requested operation.
    public var view: View
    /// The consistency requirements. The default is stale, so that a node without a quorum can still be
    /// inspected.
    public var freshness: ReadConsistency
    /// The client's response preferences.
    public var traits: RequestTraits
    /// The request's path and query, for the location of a redirect.
    public var target: [UInt8]
}

/// An operation on the node's clocks.
public enum ClockQuery: Sendable, Equatable {
    /// Read all clocks.
    case read
    /// Read the wall clock, optionally with its uncertainty interval.
    case now(uncertainty: Bool)
    /// Read the offsets between the nodes' clocks.
    case skew
    /// Advance the logical clocks for a local event, then read them.
    case tick
    /// Merge a received timestamp into the logical clocks, then read them.
    case observe(Stamp)
}

/// A request to a health probe.
public struct ProbeQuery: Sendable, Equatable {
    /// The kinds of probe.
    public enum Kind: String, Sendable { case livez, readyz, startupz }
    /// The requested probe.
    public let kind: Kind
    /// If set, only this check is reported.
    public var check: String?
    /// Whether the response lists each health check on its own line.
    public var isVerbose = false
    /// Whether Kubernetes sent the request.
    public var isFromKubelet: Bool = false
    /// The checks to ignore.
    public var excluded: [String] = []
}

/// A read of an inbox.
public struct InboxQuery: Sendable, Equatable {
    /// The inbox's owner.
    public let participant: String
    /// How long to wait for the first message; nil if the read does not wait.
    public var wait: Instant.TimeAmount?
    /// The maximum number of messages.
    public var max: Int
    /// If set, only this channel's messages are returned.
    public var channel: String?
    /// Whether the returned messages are also removed from the inbox.
    public var consumes: Bool
    /// If set, new messages are streamed as they arrive.
    public var stream: InboxStream?
}

/// A request to consume messages.
public struct InboxAcknowledgement: Sendable, Equatable {
    /// The inbox's owner.
    public let participant: String
    /// The message; nil if the client's text is no ID.
    public let id: RequestID?
    /// Whether the earlier messages of its channel are consumed too.
    public let includesEarlier: Bool
    /// If set, a message of another channel is not consumed.
    public let channel: String?
}

/// The options of an inbox stream.
public struct InboxStream: Sendable, Equatable {
    /// The stream format.
    public let format: WatchFormat
    /// The stream ends after this many messages or this much time.
    public let maxItems: Int?, wait: Instant.TimeAmount?
}

/// A leadership transfer.
public struct TransferPlan: Sendable {
    /// The name of the transferee; nil selects the most up-to-date member.
    public let to: String?
    /// How long to wait for the new leader to commit an entry.
    public let wait: Instant.TimeAmount
    /// How to handle the request if another node is the leader.
    public let routing: Routing
    /// The client's response preferences.
    public let traits: RequestTraits
    /// The request's path and query, for the location of a redirect.
    public let target: [UInt8]
}

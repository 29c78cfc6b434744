import HTTP
import Primitives
import Store

/// The part of the state that a query's result depends on.
enum Topic: Hashable {
    case key([UInt8])
    case prefix([UInt8])
    case sessions
    case service(String)
    case registry

    var keyRange: KeyRange? {
        switch self {
        case .key(let key): .only(key)
        case .prefix(let prefix): .prefix(prefix)
        default: nil
        }
    }

    /// Returns the value of `X-Consul-Index` for a client that has seen the index `known`. It is never zero.
    func index(in state: Keyspace, known: UInt64 = 0) -> UInt64 {
        switch self {
        case .key(let key):
            (try? state.row(key).get())?.modRevision.rawValue
                ?? Self.index(of: key, isPrefix: false, in: state, known)
        case .prefix(let prefix): Self.index(of: prefix, isPrefix: true, in: state, known)
        case .sessions: state.sessionIndex + 1
        case .service(let name): state.serviceIndex(name)
        case .registry: state.registry.index
        }
    }

    /// A client keeps its index for as long as that is provably up to date.
    private static func index(of key: [UInt8], isPrefix: Bool, in state: Keyspace, _ known: UInt64) -> UInt64
    {
        guard state.isHistoryComplete else { return state.revision.rawValue }
        let retained: Revision = max(state.lastChange(in: isPrefix ? .prefix(key) : .only(key)), Revision(1))
        let last: Revision = max(retained, state.lastCompactedDeletion(of: key, isPrefix: isPrefix))
        if known >= last.rawValue, known <= state.revision.rawValue { return known }
        // A bound that follows compaction would make a waiting client spin, so it gets the current revision.
        return (last > retained && known > 0 ? state.revision : last).rawValue
    }
}

/// A read that can block until its result changes.
struct ConsulQuery: Sendable {
    let topic: Topic
    var permissions: [RequiredPermission] = []
    /// Whether the query would delay other requests if it ran on the event loop.
    var isSlow: @Sendable (Keyspace) -> Bool = { _ in false }
    /// Identifies the result at the topic's index, if it is worth keeping.
    var cacheKey: [UInt8]?
    /// Returns the keys of the response, if ``render`` would list them with ``KeyEndpoints/entries(_:)``.
    var rows: (@Sendable (Keyspace) -> [Row])?
    /// Returns the response, or nil if it would exceed the given number of bytes.
    let render: @Sendable (Keyspace, Int) -> Response?
}

/// The parameters that all reads share.
struct ReadOptions {
    /// The index that the client has seen; zero if the query does not block.
    let index: UInt64
    let wait: Instant.TimeAmount
    /// How many milliseconds the local state may lag; nil for a linearizable read.
    let maxLag: Int64?

    init(_ call: ConsulCall, hasLeader: Bool) throws(ConsulError) {
        index = call.query["index"]?.value.isEmpty == false ? try call.number("index") ?? 0 : 0
        let given = try call.duration("wait") ?? .zero
        wait = given == .zero ? .seconds(300) : min(given, .seconds(600))
        // Consul's agents answer these from their own state or cache, so an outage does not fail them.
        let isLocal: Bool =
            !hasLeader && !call.has("consistent") && (call.has("cached") || call.route?.isAgentRead == true)
        maxLag = try call.duration("max_stale")?.milliseconds ?? (call.has("stale") || isLocal ? .max : nil)
        if maxLag != nil, call.has("consistent") {
            throw .badRequest("Cannot specify ?stale with ?consistent, conflicting semantics.")
        }
    }

    func accepts(age: Int64) -> Bool { maxLag.map { age <= $0 } ?? false }

    /// Whether a result with this index is new to the client. A restore can have undone what the client saw.
    func isNew(_ current: UInt64, in state: Keyspace) -> Bool {
        current > index || current < index && index < state.firstRevision.rawValue
    }
}

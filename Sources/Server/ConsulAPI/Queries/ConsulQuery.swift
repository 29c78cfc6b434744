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
            (try? state.row(key).get())?.modRevision.rawValue ?? Self.index(of: .only(key), in: state, known)
        case .prefix(let prefix): Self.index(of: .prefix(prefix), in: state, known)
        case .sessions: state.sessionIndex + 1
        case .service(let name): state.serviceIndex(name)
        case .registry: state.registry.index
        }
    }

    /// Compaction forgets deletions, so a range may have changed at any revision up to the compact revision.
    /// That revision would be a correct index, but it moves with every write and would keep clients spinning.
    /// They get the current revision instead, and keep it for as long as it is provably up to date.
    private static func index(of range: KeyRange, in state: Keyspace, _ known: UInt64) -> UInt64 {
        guard state.isHistoryComplete else { return state.revision.rawValue }
        let last = max(state.lastChange(in: range), Revision(1))
        if known >= max(last, state.compactRevision).rawValue, known <= state.revision.rawValue {
            return known
        }
        return (last >= state.compactRevision ? last : state.revision).rawValue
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

    init(_ call: ConsulCall) throws(ConsulError) {
        index = call.query["index"]?.value.isEmpty == false ? try call.number("index") ?? 0 : 0
        let given = try call.duration("wait") ?? .zero
        wait = given == .zero ? .seconds(300) : min(given, .seconds(600))
        maxLag = try call.duration("max_stale")?.milliseconds ?? (call.has("stale") ? .max : nil)
        if maxLag != nil, call.has("consistent") {
            throw .badRequest("Cannot specify ?stale with ?consistent, conflicting semantics.")
        }
    }

    /// Whether a result with this index is new to the client. A restore can have undone what the client saw.
    func isNew(_ current: UInt64, in state: Keyspace) -> Bool {
        current > index || current < index && index < state.firstRevision.rawValue
    }
}

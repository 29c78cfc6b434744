package import HTTP
import JSON
import Primitives
import Store
import Watches

/// The next thing to do for a request that spans shards.
package enum MergeStep {
    /// Send a request to a shard. A shard has at most one in flight.
    case request(HTTP.Request, shard: Int)
    /// Leave the rest to one shard, whose response to this request goes to the client.
    case forward(HTTP.Request, shard: Int)
    /// Send the whole response.
    case respond(HTTP.Response)
    /// Begin a streaming response, continue it, or end it.
    case begin(HTTP.Response)
    case write([UInt8])
    case end([UInt8])
    /// Write an error line and break the response off, so that an HTTP client also reports a failure.
    case abort([UInt8])
    /// Serve other requests, then ask for the next step.
    case pause
}

/// How a merger reads its shards.
package struct MergePaging {
    /// The memory to reserve for a shard's response, until its length is known.
    package let responseBytes: Int
    /// Whether the response is a stream of all keys.
    package let isExport: Bool
}

/// Turns a request into one for each shard, and their responses into one. It does no I/O.
package protocol ShardMerger: AnyObject {
    /// Whether the response continues for as long as the client stays connected.
    var isEndless: Bool { get }
    /// The memory of the shards' responses that has not been passed on yet, without a page that is arriving.
    var bufferedBytes: Int { get }
    /// Nil unless the merger reads pages, whose memory must be reserved before it asks for them.
    var paging: MergePaging? { get }
    /// Returns the response so far, if it is worth sending instead of waiting for memory.
    func endEarly() -> HTTP.Response?
    /// Returns nil while the merger waits for a shard.
    func next() -> MergeStep?
    /// Adds the next part of a shard's response. Only the first part has a head.
    func receive(head: HTTP.Response?, body: [UInt8], isLast: Bool, from shard: Int)
    /// Ends a shard's response with an error, possibly after some parts.
    func fail(_ problem: Problem, from shard: Int)
    /// Whether the merger can take more of a shard's response.
    func wantsMore(from shard: Int) -> Bool
}

extension ShardMerger {
    package var isEndless: Bool { false }
    package var paging: MergePaging? { nil }
    package func endEarly() -> HTTP.Response? { nil }
    package func wantsMore(from _: Int) -> Bool { true }
}

/// What the mergers know about the client's request.
struct MergeContext {
    let api: HTTPAPI
    let namespace: String
    let sharding: Sharding
    let traits: RequestTraits
    /// The client's request as the shards get it: it asks for compact JSON.
    let request: HTTP.Request
    /// The history that positions name.
    var history: UInt32?
    var lineage: ShardLineage = ShardLineage()

    init(_ request: HTTP.Request, namespace: String, sharding: Sharding, traits: RequestTraits, api: HTTPAPI)
    {
        (self.api, self.namespace, self.sharding, self.traits) = (api, namespace, sharding, traits)
        var request = request.replacingFields([
            ("accept", "application/json"), ("last-event-id", nil), (GroupRead.field.description, nil),
            (RangeQuery.layoutHeader, nil),
        ])
        .replacingParameters([("pretty", nil), ("explain", nil), ("redirect", nil), ("forward", nil)])
        if request.method == .head { request.method = .get }
        // Of the preferences, only a wait is meaningful for a shard.
        if let prefer = request.fieldText("prefer") {
            let wait = prefer.split(separator: ",").first { $0.contains("wait") }
            request = request.replacingFields([("prefer", wait.map(String.init))])
        }
        self.request = request
    }

    var shards: Range<Int> { 0..<sharding.count }

    /// Returns the position after these revisions of the shards.
    func position(after revisions: [UInt64]) -> StreamPosition {
        StreamPosition(revisions.map { $0 + 1 }, history: history)
    }

    /// Adds the shard's name to an error that is not the client's fault.
    func attribute(_ problem: Problem, to shard: Int) -> Problem {
        guard problem.code.status >= 500 || problem.code == .compacted else { return problem }
        var problem = problem
        problem.detail = "shard \(sharding.name(ofShard: shard, in: namespace)): \(problem.detail)"
        return problem.with("shard", .number(UInt64(shard)))
    }

    func respond(_ problem: Problem) -> MergeStep {
        .respond(
            withoutRevision(api.problem(problem, traits: traits, context: ResponseContext(revision: .zero))))
    }

    func json(_ members: (inout JSONWriter) -> Void) -> HTTP.Response {
        withoutRevision(
            api.json(revision: .zero, traits: traits, context: ResponseContext(revision: .zero)) { json in
                json.beginObject()
                members(&json)
                json.endObject()
            })
    }

    func streamHead(isEvents: Bool = false) -> HTTP.Response {
        withoutRevision(
            api.streamHead(
                isEvents ? .events : .lines, revision: .zero, traits: traits,
                context: ResponseContext(revision: .zero)))
    }

    /// Shards have no common revision.
    private func withoutRevision(_ response: consuming HTTP.Response) -> HTTP.Response {
        response.removeField("Parley-Revision")
        return response
    }
}

/// A shard's response, collected until it is complete.
struct ShardResponse {
    private(set) var head: HTTP.Response?
    private(set) var body: [UInt8] = []
    private(set) var isComplete = false
    /// Set once the response is complete, unless it succeeded.
    private(set) var problem: Problem?

    mutating func append(head: HTTP.Response?, body: [UInt8], isLast: Bool) {
        self.head = self.head ?? head
        self.body += body
        isComplete = isLast
        guard isLast, let head = self.head, head.status >= 300 else { return }
        problem = Problem(json: (try? JSONValue(parsing: self.body)) ?? .null)
        problem?.retryAfter = head.fieldText("Retry-After").flatMap { Int($0) }
    }

    mutating func fail(_ problem: Problem) { (self.problem, isComplete) = (problem, true) }

    var json: JSONValue? { try? JSONValue(parsing: body) }
}

extension Problem {
    private static let standardMembers: Set<String> = [
        "type", "code", "title", "status", "detail", "instance", "applied", "retry", "node", "leader", "term",
    ]

    /// Reads the error that a shard has sent.
    init(json: JSONValue) {
        guard let code = ProblemCode.allCases.first(where: { $0.name == json["code"]?.string }) else {
            self.init(.outcomeUnknown, "the response is not an error that this release knows")
            return
        }
        self.init(code, json["detail"]?.string)
        for member in json.members ?? [] where !Self.standardMembers.contains(member.name) {
            members.append((member.name, .json(member.value.serialized())))
        }
    }
}

extension HTTP.Request {
    /// Returns a copy in which each named query parameter has this value, or is absent if the value is nil.
    /// The values must need no percent-encoding.
    func replacingParameters(_ changes: [(name: String, value: String?)]) -> HTTP.Request {
        let kept = query.split(separator: UInt8(ascii: "&")).filter { part in
            let name = PercentEncoding.decode(part.prefix { $0 != UInt8(ascii: "=") }) ?? []
            return !changes.contains { name.elementsEqual($0.name.utf8) }
        }
        let added = changes.compactMap { name, value in value.map { ArraySlice("\(name)=\($0)".utf8) } }
        var request = self
        request.query = Array((kept + added).joined(separator: [UInt8(ascii: "&")]))
        return request
    }
}

import HTTP
import JSON
import Primitives
import Store
import Watches

/// Sends the same request to all shards, and combines their small responses.
final class BroadcastMerger: GroupableMerger {
    enum Kind {
        /// Adds up the numbers of keys.
        case count
        /// Adds up the numbers of deleted keys.
        case delete
        /// A setting that every shard stores. The response is that of the first shard.
        case setting
        /// The first shard's quota, with the usage of all shards.
        case quota
        /// The outcome of a request, whose ID does not tell which shard it concerned.
        case request
        /// The same for an idempotency key, which the other shards don't find.
        case idempotencyKey
    }

    private static let conditions: [StaticString] = ["if-match", "if-none-match"]

    private let context: MergeContext
    private let kind: Kind
    private var responses: [ShardResponse]
    /// The results that have come without JSON.
    private var counts: [ShardCount?]
    private var sent = 0
    private lazy var unconditionalRequest: HTTP.Request = context.request.replacingFields([
        ("if-match", nil), ("if-none-match", nil),
    ])

    init(_ kind: Kind, _ context: MergeContext) {
        (self.kind, self.context) = (kind, context)
        responses = context.shards.map { _ in ShardResponse() }
        counts = context.shards.map { _ in nil }
    }

    var bufferedBytes: Int { responses.reduce(0) { $0 + $1.body.count } }

    func receive(head: HTTP.Response?, body: [UInt8], isLast: Bool, from shard: Int) {
        responses[shard].append(head: head, body: body, isLast: isLast)
    }

    func fail(_ problem: Problem, from shard: Int) { responses[shard].fail(problem) }

    var isGroupable: Bool { kind == .count || kind == .request && context.request.method.isSafe }
    func cursorRevision(of _: Int) -> Revision { .zero }

    func receive(_ result: GroupResponse.Result, from shard: Int) {
        switch result {
        case .body(let body): receive(head: nil, body: body, isLast: true, from: shard)
        case .count(let count):
            counts[shard] = count
            receive(head: nil, body: [], isLast: true, from: shard)
        }
    }

    func next() -> MergeStep? {
        // The first shard alone checks a condition, so that two clients cannot each win some of the shards.
        if sent == 1, kind == .setting, Self.conditions.contains(where: { context.request.field($0) != nil })
        {
            guard responses[0].isComplete else { return nil }
            if let problem = responses[0].problem {
                return context.respond(context.attribute(problem, to: 0))
            }
        }
        if sent < responses.count {
            sent += 1
            return .request(sent == 1 ? context.request : unconditionalRequest, shard: sent - 1)
        }
        guard responses.allSatisfy(\.isComplete) else { return nil }
        if kind == .request || kind == .idempotencyKey { return context.requestOutcome(from: responses) }
        if let problem { return context.respond(problem) }
        let results: [JSONValue] = context.shards.map {
            counts[$0] == nil ? responses[$0].json ?? .null : .null
        }
        func sum(_ name: String) -> UInt64 { results.reduce(0) { $0 + ($1[name]?.unsigned ?? 0) } }
        let position = context.position(
            after: context.shards.map {
                counts[$0]?.revision.rawValue ?? results[$0]["revision"]?.unsigned ?? 0
            })
        var response = context.json { json in
            guard kind == .count || kind == .delete else {
                for member in results[0].members ?? [] where member.name != "revision" {
                    json.name(member.name)
                    if kind == .quota, member.name == "bytes" {
                        json.number(sum("bytes"))
                    } else {
                        json.value(member.value)
                    }
                }
                return
            }
            if kind == .count {
                json.field("count", counts.reduce(sum("count")) { $0 + ($1?.keys ?? 0) })
            } else {
                json.field("deleted", deletedKeys(in: results))
            }
            json.field("position", position.description)
        }
        response.status = responses[0].head?.status ?? 200
        if let tag = responses[0].head?.fieldText("ETag") { response.setField("ETag", tag) }
        if response.status == 204 { response.body = [] }
        return .respond(response)
    }

    /// All children replay a deletion from before their division, but it counts once.
    private func deletedKeys(in results: [JSONValue]) -> UInt64 {
        context.shards.filter {
            !context.lineage.isSecondCopy(of: results[$0]["revision"]?.unsigned ?? .max, in: $0)
        }.reduce(0) { $0 + (results[$1]["deleted"]?.unsigned ?? 0) }
    }

    private var problem: Problem? {
        // After an interrupted change, only some shards have a quota.
        func hasFailed(_ shard: Int) -> Bool {
            responses[shard].problem.map { shard == 0 || $0.code != .limitNotFound } ?? false
        }
        guard let shard = responses.indices.first(where: hasFailed),
            let first = responses[shard].problem
        else { return nil }
        let mayHaveApplied = responses.contains { $0.problem == nil || $0.problem?.code == .outcomeUnknown }
        guard !context.request.method.isSafe, mayHaveApplied else {
            return context.attribute(first, to: shard)
        }
        let detail = "\(first.detail); other shards may have applied the request, so repeat it"
        return context.attribute(Problem(.outcomeUnknown, detail), to: shard)
    }
}

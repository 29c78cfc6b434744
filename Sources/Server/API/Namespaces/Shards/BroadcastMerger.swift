import HTTP
import JSON
import Primitives

/// Sends the same request to all shards, and combines their small responses.
final class BroadcastMerger: ShardMerger {
    enum Kind {
        /// Adds up the numbers of keys.
        case count
        /// Adds up the numbers of deleted keys.
        case delete
        /// A setting that every shard stores. The response is that of the first shard.
        case setting
    }

    private let context: MergeContext
    private let kind: Kind
    private var responses: [ShardResponse]
    private var sent = 0

    init(_ kind: Kind, _ context: MergeContext) {
        (self.kind, self.context) = (kind, context)
        responses = context.shards.map { _ in ShardResponse() }
    }

    func receive(head: HTTP.Response?, body: [UInt8], isLast: Bool, from shard: Int) {
        responses[shard].append(head: head, body: body, isLast: isLast)
    }

    func fail(_ problem: Problem, from shard: Int) { responses[shard].fail(problem) }

    func next() -> MergeStep? {
        if sent < responses.count {
            sent += 1
            return .request(context.request, shard: sent - 1)
        }
        guard responses.allSatisfy(\.isComplete) else { return nil }
        if let problem { return context.respond(problem) }
        let results = responses.map { $0.json ?? .null }
        func sum(_ name: String) -> UInt64 { results.reduce(0) { $0 + ($1[name]?.unsigned ?? 0) } }
        let position = ShardPosition(next: results.map { ($0["revision"]?.unsigned ?? 0) + 1 })
        var response = context.json { json in
            guard kind != .setting else {
                for member in results[0].members ?? [] where member.name != "revision" {
                    json.name(member.name)
                    json.value(member.value)
                }
                return
            }
            let name = kind == .count ? "count" : "deleted"
            json.field(name, sum(name))
            json.field("position", position.description)
        }
        response.status = responses[0].head?.status ?? 200
        if response.status == 204 { response.body = [] }
        return .respond(response)
    }

    private var problem: Problem? {
        guard let shard = responses.firstIndex(where: { $0.problem != nil }),
            let first = responses[shard].problem
        else { return nil }
        let mayHaveApplied = responses.contains { $0.problem == nil || $0.problem?.code == .outcomeUnknown }
        guard kind != .count, mayHaveApplied else { return context.attribute(first, to: shard) }
        let detail = "\(first.detail); other shards may have applied the request, so repeat it"
        return context.attribute(Problem(.outcomeUnknown, detail), to: shard)
    }
}

import HTTP
import JSON
import Primitives

/// Looks up or cancels a request in all shards, because its ID does not tell which of them it concerned.
final class RequestMerger: ShardMerger {
    /// The first of these that any shard reports is the outcome.
    private static let recordedOutcomes: [String] = ["applied", "rejected"]
    private static let otherOutcomes: [String] = ["expired", "pending", "never"]

    private let context: MergeContext
    private var responses: [ShardResponse]
    private var sent: Int = 0

    init(_ context: MergeContext) {
        self.context = context
        responses = context.shards.map { _ in ShardResponse() }
    }

    var bufferedBytes: Int { responses.reduce(0) { $0 + $1.body.count } }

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
        let results: [JSONValue?] = responses.map { $0.problem == nil ? $0.json : nil }
        func shard(reporting outcomes: [String]) -> Int? {
            outcomes.compactMap { name in results.firstIndex { $0?["outcome"]?.string == name } }.first
        }
        let recorded: Int? = shard(reporting: Self.recordedOutcomes)
        let isLookup: Bool = context.request.method.isSafe
        if let failed = responses.firstIndex(where: { $0.problem != nil }),
            let problem = responses[failed].problem, recorded == nil || !isLookup
        {
            let isPartial: Bool = !isLookup && results.contains { $0 != nil }
            let partial: Problem = Problem(
                .outcomeUnknown, "\(problem.detail); other shards have the cancellation, so repeat it")
            return context.respond(context.attribute(isPartial ? partial : problem, to: failed))
        }
        let result: JSONValue? = results[recorded ?? shard(reporting: Self.otherOutcomes) ?? 0]
        return .respond(
            context.json { json in
                for member in result?.members ?? [] {
                    json.name(member.name)
                    json.value(member.value)
                }
                if let recorded { json.field("shard", recorded) }
            })
    }
}

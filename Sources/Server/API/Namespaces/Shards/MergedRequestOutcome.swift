import HTTP
import JSON
import Primitives

/// The first of these that any shard reports is the outcome.
private let recordedOutcomes: [String] = ["applied", "rejected"]
private let otherOutcomes: [String] = ["expired", "pending", "never"]

extension MergeContext {
    /// Combines all shards' responses to the lookup or cancellation of a request.
    func requestOutcome(from responses: [ShardResponse]) -> MergeStep {
        let results: [JSONValue?] = responses.map { $0.problem == nil ? $0.json : nil }
        func shard(reporting outcomes: [String]) -> Int? {
            outcomes.compactMap { name in results.firstIndex { $0?["outcome"]?.string == name } }.first
        }
        let recorded: Int? = shard(reporting: recordedOutcomes)
        let isLookup: Bool = request.method.isSafe
        let found: Int? = results.firstIndex { $0 != nil }
        // A key is unknown only if no shard has it, and none has failed.
        let failure: Int? = responses.firstIndex { $0.problem != nil && $0.problem?.code != .requestNotFound }
        if let failed = failure ?? (found == nil ? 0 : nil),
            let problem = responses[failed].problem, recorded == nil || !isLookup
        {
            let isPartial: Bool = !isLookup && results.contains { $0 != nil }
            let partial: Problem = Problem(
                .outcomeUnknown, "\(problem.detail); other shards have the cancellation, so repeat it")
            return respond(attribute(isPartial ? partial : problem, to: failed))
        }
        let result: JSONValue? = results[recorded ?? shard(reporting: otherOutcomes) ?? found ?? 0]
        return .respond(
            json { json in
                for member in result?.members ?? [] {
                    json.name(member.name)
                    json.value(member.value)
                }
                if let recorded { json.field("shard", recorded) }
            })
    }
}

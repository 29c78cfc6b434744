import HTTP
import Primitives
import Store

/// Remembers the shards in which this node has found leases, so that a renewal seldom needs a search.
package final class LeaseLocations {
    struct Key: Hashable {
        /// The history of the namespace's shards. A lease stays in its shard until that changes.
        let history: UInt32?
        let addressed: Int?
        let lease: [UInt8]
    }

    /// Each of the two generations has at most this many leases.
    private static let maxCount: Int = 32_768
    private var recent: [Key: Int] = [:]
    private var older: [Key: Int] = [:]

    package init() {}

    func shard(of key: Key) -> Int? {
        if let shard = recent[key] { return shard }
        guard let shard = older[key] else { return nil }
        record(shard, of: key)
        return shard
    }

    func record(_ shard: Int, of key: Key) {
        if recent.count == Self.maxCount { older = exchange(&recent, with: [:]) }
        recent[key] = shard
    }
}

/// Serves a request for a lease that a division may have put into any of several shards. It asks the most
/// likely one, and then all others. The request has no effect in those that lack the lease.
final class LeaseSearch: ShardMerger {
    private let request: HTTP.Request
    private let candidates: [Int]
    private let context: MergeContext
    private let found: (Int) -> Void
    /// A hold is a stream, which only its shard can serve. So the search renews the lease first.
    private let isHold: Bool
    private var responses: [Int: ShardResponse] = [:]
    private var sent: Int = 0

    init(
        _ request: HTTP.Request, among candidates: [Int], isHold: Bool, _ context: MergeContext,
        found: @escaping (Int) -> Void
    ) {
        self.request = request
        self.candidates = candidates
        self.isHold = isHold
        self.context = context
        self.found = found
    }

    var bufferedBytes: Int { responses.values.reduce(0) { $0 + $1.body.count } }

    func receive(head: HTTP.Response?, body: [UInt8], isLast: Bool, from shard: Int) {
        responses[shard, default: ShardResponse()].append(head: head, body: body, isLast: isLast)
    }

    func fail(_ problem: Problem, from shard: Int) {
        responses[shard, default: ShardResponse()].fail(problem)
    }

    func next() -> MergeStep? {
        let complete: [Int] = candidates[..<sent].filter { responses[$0]?.isComplete == true }
        if let shard = complete.first(where: { responses[$0]?.problem == nil }) {
            found(shard)
            return isHold ? .forward(request, shard: shard) : response(of: shard)
        }
        let failed: Int? = complete.first { responses[$0]?.lacksLease == false }
        if sent == 1, complete.isEmpty { return nil }
        if sent < candidates.count, failed != candidates[0] {
            sent += 1
            return .request(probe, shard: candidates[sent - 1])
        }
        return complete.count == sent ? response(of: failed ?? candidates[0]) : nil
    }

    private var probe: HTTP.Request {
        var probe: HTTP.Request = context.request
        guard isHold else { return probe }
        probe.method = .post
        probe.path = probe.path.dropLast("hold".utf8.count) + Array("renew".utf8)
        probe.query = []
        return probe
    }

    private func response(of shard: Int) -> MergeStep {
        let response: ShardResponse = responses[shard] ?? ShardResponse()
        if let problem = response.problem, response.lacksLease == false || response.head == nil {
            return context.respond(context.attribute(problem, to: shard))
        }
        var whole: HTTP.Response = response.head ?? HTTP.Response(status: 200)
        whole.body = response.body
        return .respond(whole)
    }
}

extension ShardResponse {
    fileprivate var lacksLease: Bool {
        problem.map { HTTPAPI.mayLackLease(status: Int($0.code.status)) } ?? false
    }
}

extension HTTPAPI {
    /// Whether a shard that responds so may just not have the lease. The permission to use a lease can follow
    /// from what it holds, so such a shard may also deny the request.
    package static func mayLackLease(status: Int) -> Bool { status == 404 || status == 403 }
}

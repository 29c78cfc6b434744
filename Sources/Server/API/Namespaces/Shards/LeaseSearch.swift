import HTTP
import JSON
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
    struct Candidate {
        let shard: Int
        /// Set if a lease that was granted later is another one, for which a client has chosen the same ID.
        let grantedUntil: WallTime?
    }

    private let request: HTTP.Request
    private let lease: String
    private let candidates: [Candidate]
    private let context: MergeContext
    private let found: (Int) -> Void
    private let isHold: Bool
    private var responses: [Int: ShardResponse] = [:]
    private var sent: Int = 0

    init(
        _ request: HTTP.Request, for lease: String, among candidates: [Candidate], isHold: Bool,
        _ context: MergeContext, found: @escaping (Int) -> Void
    ) {
        self.request = request
        self.lease = lease
        self.candidates = candidates
        self.isHold = isHold
        self.context = context
        self.found = found
    }

    var bufferedBytes: Int { responses.values.reduce(0) { $0 + $1.body.count } }

    func receive(head: HTTP.Response?, body: [UInt8], isLast: Bool, from shard: Int) {
        responses[shard, default: ShardResponse()].append(head: head, body: body, isLast: isLast)
        // Times in this format sort as text.
        guard isLast, let limit = candidates.first(where: { $0.shard == shard })?.grantedUntil,
            let granted = responses[shard]?.json?["granted_at"]?.string, granted > limit.rfc3339
        else { return }
        responses[shard] = nil
        fail(HTTPAPI.problem(CoordinationRejection.leaseNotFound(lease)), from: shard)
    }

    func fail(_ problem: Problem, from shard: Int) {
        responses[shard, default: ShardResponse()].fail(problem)
    }

    func next() -> MergeStep? {
        let complete: [Candidate] = candidates[..<sent].filter { responses[$0.shard]?.isComplete == true }
        if let owner = complete.first(where: { responses[$0.shard]?.problem == nil }) {
            found(owner.shard)
            return renewsFirst(in: owner) ? .forward(request, shard: owner.shard) : response(of: owner.shard)
        }
        let failed: Int? = complete.first { responses[$0.shard]?.lacksLease == false }?.shard
        if sent == 1, complete.isEmpty { return nil }
        if sent < candidates.count, failed != candidates[0].shard {
            let next: Candidate = candidates[sent]
            sent += 1
            return .request(renewsFirst(in: next) ? renewal : context.request, shard: next.shard)
        }
        return complete.count == sent ? response(of: failed ?? candidates[0].shard) : nil
    }

    /// A hold is a stream, which only its shard can serve. A revocation or a new TTL must not reach another
    /// lease, whereas a renewal does no harm, and needs no further permission.
    private func renewsFirst(in candidate: Candidate) -> Bool {
        guard candidate.grantedUntil != nil, !isHold else { return isHold }
        return request.method == .delete || (try? Query(parsing: request.query))?["ttl"] != nil
    }

    private var renewal: HTTP.Request {
        var renewal: HTTP.Request = context.request.replacingFields([("idempotency-key", nil)])
        renewal.method = .post
        renewal.path = Array("/leases/".utf8)
        PercentEncoding.encode(lease.utf8, into: &renewal.path)
        renewal.path += "/renew".utf8
        renewal.query = []
        return renewal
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

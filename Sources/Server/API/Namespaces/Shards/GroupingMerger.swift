import HTTP
import Primitives
package import Store

/// A merger that may send its first requests as one ``GroupRead`` for each group.
protocol GroupableMerger: ShardMerger {
    /// Whether it begins with a read of every shard, which differ at most in their cursors' revisions.
    var isGroupable: Bool { get }
    func cursorRevision(of shard: Int) -> Revision
    /// Takes a shard's whole response.
    func receive(_ result: GroupResponse.Result, from shard: Int)
}

extension ShardMerger {
    /// Returns a merger that makes one call for the shards that share a carrier. `isInPlace` returns whether
    /// a shard is still where its entry says, and is not moving.
    package func grouping(_ shards: [Namespace], isInPlace: @escaping (Int) -> Bool) -> any ShardMerger {
        guard shards.contains(where: \.isCarried), let merger = self as? any GroupableMerger,
            merger.isGroupable
        else { return self }
        return GroupingMerger(merger, shards: shards, isInPlace: isInPlace)
    }
}

/// Combines another merger's first requests into one for each group, which it addresses to the first of the
/// shards. A shard that the response leaves out is asked again, in the end with its original request.
final class GroupingMerger: ShardMerger {
    private typealias Member = (shard: Int, request: HTTP.Request)

    private struct Call {
        let members: [Member]
        var response: ShardResponse = ShardResponse()
    }

    private let merger: any GroupableMerger
    private let ids: [ShardID]
    private let isInPlace: (Int) -> Bool
    /// The position in `unsent` of each shard that has a carrier, until its first request.
    private var slots: [Int?]
    /// The shards of each call that is yet to start.
    private var unsent: [[Member]]
    /// The calls for several shards, by the first of them.
    private var calls: [Int: Call] = [:]

    init(_ merger: any GroupableMerger, shards: [Namespace], isInPlace: @escaping (Int) -> Bool) {
        self.merger = merger
        self.isInPlace = isInPlace
        ids = shards.map { $0.shardID }
        var groups: [GroupID] = []
        slots = shards.map { entry in
            // A moving shard must not hold up the others.
            guard entry.isCarried, entry.residence.destination == nil else { return nil }
            if let slot = groups.firstIndex(of: entry.group) { return slot }
            groups.append(entry.group)
            return groups.count - 1
        }
        unsent = groups.map { _ in [] }
    }

    var bufferedBytes: Int { merger.bufferedBytes }
    var paging: MergePaging? { merger.paging }
    func endEarly() -> HTTP.Response? { merger.endEarly() }

    func next() -> MergeStep? {
        // The merger asks for all shards before it waits for any.
        while let step = merger.next() {
            guard case .request(let request, let shard) = step, let slot = slots[shard].take() else {
                return step
            }
            unsent[slot].append((shard, request))
        }
        guard let members = unsent.popLast(), let first = members.first else { return nil }
        guard members.count > 1 else { return .request(first.request, shard: first.shard) }
        calls[first.shard] = Call(members: members)
        let siblings: [GroupRead.Sibling] = members.dropFirst().map {
            GroupRead.Sibling(id: ids[$0.shard], revision: merger.cursorRevision(of: $0.shard))
        }
        return .request(GroupRead.naming(siblings, in: first.request), shard: first.shard)
    }

    func receive(head: HTTP.Response?, body: [UInt8], isLast: Bool, from shard: Int) {
        if let head, head.status < 300, !GroupResponse.follows(head),
            let call = calls.removeValue(forKey: shard)
        {
            repeatRequests(of: call.members[1...], perCall: 1)
        }
        guard calls[shard] != nil else {
            return merger.receive(head: head, body: body, isLast: isLast, from: shard)
        }
        calls[shard]?.response.append(head: head, body: body, isLast: isLast)
        guard isLast, let call = calls[shard] else { return }
        if let problem = call.response.problem { return fail(problem, from: shard) }
        guard let results = (try? GroupResponse(decoding: call.response.body))?.results,
            case _?? = results.first
        else { return fail(Problem(.internal, "the response of its group is malformed"), from: shard) }
        calls[shard] = nil
        var missing: [Member] = []
        for (index, member) in call.members.enumerated() {
            if index < results.count, let result = results[index] {
                merger.receive(result, from: member.shard)
            } else {
                missing.append(member)
            }
        }
        // As many as have fitted into this response will probably fit into the next ones.
        repeatRequests(of: missing[...], perCall: call.members.count - missing.count)
    }

    func fail(_ problem: Problem, from shard: Int) {
        merger.fail(problem, from: shard)
        guard let siblings = calls.removeValue(forKey: shard)?.members[1...] else { return }
        guard problem.code.status >= 500, isInPlace(shard) else {
            return repeatRequests(of: siblings, perCall: 1)
        }
        // The group is unavailable, and more calls would take the whole timeout again.
        for sibling in siblings { merger.fail(problem, from: sibling.shard) }
    }

    private func repeatRequests(of members: ArraySlice<Member>, perCall count: Int) {
        for start in stride(from: members.startIndex, to: members.endIndex, by: count) {
            unsent.append(Array(members[start...].prefix(count)))
        }
    }
}

// A group read is an ordinary read of one shard, with a field that names further shards of its group. The
// replica admits it and takes a read index as usual, and then adds what it can of the others' results.

package import HTTP
package import Primitives
package import Store

/// A shard's result for a count, which is cheaper to pass on than its JSON.
struct ShardCount: Equatable {
    let revision: Revision
    let keys: UInt64
}

/// The further shards that a read names.
package struct GroupRead {
    struct Sibling {
        let id: ShardID
        /// Replaces the revision in the request's cursor, if it has one.
        let revision: Revision
    }

    /// What a sibling's result is rendered from.
    package struct State {
        /// The part of the shard that the caller may see.
        let keyspace: Keyspace
        let timeLeft: (@Sendable (UInt64) -> Int64?)?

        package init(_ keyspace: Keyspace, timeLeft: (@Sendable (UInt64) -> Int64?)?) {
            self.keyspace = keyspace
            self.timeLeft = timeLeft
        }
    }

    /// A client that sets the field sees only what a merged read would show it.
    static var field: StaticString { "parley-siblings" }

    private let siblings: [Sibling]
    private let plan: ReadPlan
    /// Nil unless the read counts the current keys of this range.
    private let countedRange: KeyRange?

    static func naming(_ siblings: [Sibling], in request: HTTP.Request) -> HTTP.Request {
        var writer: ByteWriter = ByteWriter(capacity: 8 * siblings.count)
        for sibling in siblings {
            writer.counter(sibling.id)
            writer.counter(sibling.revision)
        }
        return request.replacingFields([(field.description, Base64.text(writer.bytes, .urlSafe))])
    }

    /// Returns nil if the request names no siblings, or each shard must serve it by itself.
    package init?(_ plan: ReadPlan, of request: HTTP.Request) {
        switch plan.target {
        case .range(let query):
            let isCurrent: Bool = query.revision == nil && plan.at == nil
            countedRange = query.content == .count && isCurrent ? query.range : nil
        case .query, .request: countedRange = nil
        default: return nil
        }
        // Each shard would have to wait for its own revision.
        guard plan.knownRevision == .zero, let text = request.field(Self.field),
            let bytes = Base64.decode(Array(text), .urlSafe)
        else { return nil }
        var reader: ByteReader = ByteReader(bytes)
        var siblings: [Sibling] = []
        while !reader.isAtEnd {
            guard siblings.count < Sharding.counts.upperBound, let id: ShardID = try? reader.counter(),
                let revision: Revision = try? reader.counter()
            else { return nil }
            siblings.append(Sibling(id: id, revision: revision))
        }
        self.siblings = siblings
        self.plan = plan
    }

    package var showsTimers: Bool { countedRange == nil && plan.target.showsTimers }

    /// Adds the siblings' results to the first shard's successful response, for as long as they fit and
    /// `hasTime` returns true. `state` returns nil for a shard that the group does not serve.
    package func extend(
        _ response: inout HTTP.Response, api: HTTPAPI, context: ResponseContext, hasTime: () -> Bool,
        state: (ShardID) -> State?
    ) {
        // The merging node has reserved the memory for one shard's page.
        var room: Int = ListMerger.maxShardPageBytes - response.body.count
        guard response.status == 200, room > 0 else { return }
        var results: [GroupResponse.Result?] = [.body(response.body)]
        for sibling in siblings {
            guard hasTime() else { break }
            let result: GroupResponse.Result? = state(sibling.id).flatMap {
                self.result(of: sibling, in: $0, api: api, context: context)
            }
            if case .body(let body)? = result { room -= body.count }
            guard room >= 0 else { break }
            results.append(result)
        }
        GroupResponse(results).replaceBody(of: &response)
    }

    /// Returns nil for an error, and for a result that is too slow for the event loop.
    private func result(of sibling: Sibling, in state: State, api: HTTPAPI, context: ResponseContext)
        -> GroupResponse.Result?
    {
        if let countedRange {
            guard case .success(let keys) = state.keyspace.countKeys(in: countedRange) else { return nil }
            return .count(ShardCount(revision: state.keyspace.revision, keys: UInt64(keys)))
        }
        var plan: ReadPlan = plan
        if case .range(var query) = plan.target, let position = query.position {
            query.position = CursorPosition(revision: sibling.revision, anchor: position.anchor)
            query.revision = sibling.revision
            plan.target = .range(query)
        }
        var context: ResponseContext = context
        context.revision = state.keyspace.revision
        context.timeLeft = state.timeLeft
        guard
            case .response(let response) = api.render(read: plan, keyspace: state.keyspace, context: context),
            response.status == 200
        else { return nil }
        return .body(response.body)
    }
}

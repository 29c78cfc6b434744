package import HTTP
import Primitives
package import Store
import Watches

/// Where a request for a sharded namespace goes.
package enum ShardRoute {
    /// One shard serves this form of the request.
    case shard(Int, HTTP.Request)
    case merged(any ShardMerger)
    /// The request is invalid, whatever the shards.
    case response(HTTP.Response)
    case rejected(Problem)
}

/// Which shards serve a route. The keys, fences and recipients in a request decide without a rule. A request
/// that nothing places needs a shard that the client addresses.
enum ShardRule: Sendable, Equatable {
    /// The shard of the name in the path.
    case byName
    /// The shard of a participant's name, which reads may spell as an inbox.
    case byParticipant
    /// The one shard that has the range. Nothing is merged, so a cursor is that shard's own.
    case byRange
    /// Every shard gives the same answer to this read.
    case any
    /// Every shard applies this change of a setting.
    case all
    /// The lists of all shards are merged, in the order of this field of their items.
    case merged(by: String)
    /// These resources need a namespace without shards, because they refer to each other by IDs, from which
    /// no shard follows.
    case never(resources: String)
}

/// Finds the shards that a request concerns.
package struct ShardRouter {
    private let api: HTTPAPI
    private let namespace: String
    private let sharding: Sharding
    /// The shard that the client has addressed, as in `/ns/orders.3`.
    private let addressed: Int?
    /// The history that the positions of merged responses name.
    private var history: UInt32?
    private var rootHistory: UInt32?
    private var lineage: ShardLineage = ShardLineage()
    private var leases: LeaseLocations?

    /// `name` is that of the namespace, or of one of its shards.
    package init(_ name: String, _ sharding: Sharding, api: HTTPAPI) {
        (namespace, addressed) = Namespace.split(name)
        (self.sharding, self.api) = (sharding, api)
    }

    /// Returns a router whose positions name these shards. A shard keeps its ID when it moves, but not
    /// when it is restored or created again. A rebuilt cluster has another root history.
    package func naming(_ shards: [Namespace], in root: Keyspace, leases: LeaseLocations? = nil)
        -> ShardRouter
    {
        var router: ShardRouter = self
        router.rootHistory = root.positionHistory
        router.history = root.positionHistory.map {
            StreamPosition.history(of: shards.map(\.shardID), in: $0)
        }
        router.lineage = root.lineage(of: shards)
        router.leases = leases
        return router
    }

    /// Routes a request that needs no parsing; nil for all others.
    package func quickRoute(_ request: HTTP.Request) -> ShardRoute? {
        if request.method == .options { return .shard(addressed ?? 0, request) }
        guard request.path.starts(with: "/kv/".utf8), request.field("parley-fence") == nil,
            request.query.isEmpty || (try? Query(parsing: request.query))?["fence"] == nil,
            let key = PercentEncoding.decode(request.path[4...])
        else { return nil }
        let shard: Int = sharding.shard(of: key)
        // Only the lineage tells whether the addressed shard has had the key.
        return addressed ?? shard == shard ? .shard(shard, request) : nil
    }

    package func route(_ request: HTTP.Request) -> ShardRoute {
        // A page token of a merged response is not valid for a shard, so it is parsed apart.
        let query = (try? Query(parsing: request.query)) ?? Query()
        let keepsCursor: Bool =
            request.query.isEmpty || api.route(of: request)?.entry.properties.shardRule == .byRange
        let plain = keepsCursor ? request : request.replacingParameters([("cursor", nil)])
        let (plan, index) = api.planAndRoute(for: plain)
        // Only an error needs the namespace's own API, for the call that it suggests.
        if case .response = plan, case .response(let response) = api.inNamespace(namespace).plan(for: plain) {
            return .response(response)
        }
        guard let entry = index?.entry else { return needsShard(request, "this request") }
        let rule: ShardRule? = entry.properties.shardRule
        if case .never(let resources) = rule {
            return .rejected(
                Problem(
                    .crossShard,
                    "\(resources) need a namespace without shards, and '\(namespace)' has \(sharding.count)"))
        }
        if entry.pattern.hasPrefix("/leases/"), let route = routeLease(request, on: entry) { return route }
        switch plan {
        case .write(let write): return route(request, write, on: entry)
        case .importLines: return routeImport(request, on: entry)
        case .read(let read):
            if case .transaction(let transaction) = read.target {
                return route(request, to: shards(of: transaction))
            }
            if addressed == nil, case .request(.id, _) = read.target {
                return .merged(BroadcastMerger(.request, context(request, read.traits)))
            }
            if addressed == nil, case .request = read.target {
                return .merged(BroadcastMerger(.idempotencyKey, context(request, read.traits)))
            }
            if case .watch(let watch) = read.target {
                return routeWatch(request, watch, read)
            }
            if rule == .byName || rule == .byParticipant, let name = api.capture(of: request, on: entry) {
                let inbox: String = HTTPAPI.inbox(String(decoding: name, as: UTF8.self))
                return route(
                    request, to: [sharding.shard(of: rule == .byParticipant ? Array(inbox.utf8) : name)])
            }
            if addressed == nil, entry.settingKind == .quota {
                return .merged(BroadcastMerger(.quota, context(request, read.traits)))
            }
            if rule == .any { return .shard(addressed ?? 0, request) }
            return routeList(request, read, on: entry, cursor: query["cursor"]?.value)
        // The shard explains why links are not available.
        case .message, .messages: return .shard(addressed ?? 0, request)
        case .local(let local) where rule == .byParticipant:
            return route(request, to: [local.view.participant.map { sharding.shard(of: Array($0.utf8)) }])
        default:
            return entry.isAuthRoute ? .shard(addressed ?? 0, request) : needsShard(request, entry.pattern)
        }
    }

    // MARK: Leases

    /// Finds a lease under the address that it had before a division; nil if that was not divided.
    private func routeLease(_ request: HTTP.Request, on entry: RouteEntry) -> ShardRoute? {
        var candidates: [Int] =
            addressed.map(lineage.successors(ofIndex:))
            ?? (lineage.unsharded == nil ? [] : Array(0..<sharding.count))
        guard candidates.count > 1, let lease = api.capture(of: request, on: entry) else { return nil }
        let key: LeaseLocations.Key = LeaseLocations.Key(history: history, addressed: addressed, lease: lease)
        let known: Int? = leases?.shard(of: key)
        // A client may choose an ID again in another shard, but a generated one is unique.
        let isGenerated: Bool = lease.starts(with: "l-".utf8)
        if let known, isGenerated { return .shard(known, request) }
        if addressed == nil, let known { candidates.swapAt(0, known) }
        let searched: [LeaseSearch.Candidate] = candidates.map {
            LeaseSearch.Candidate(
                shard: $0, grantedUntil: isGenerated ? nil : lineage.separation(of: $0, fromIndex: addressed))
        }
        let context: MergeContext = context(request, api.traits(of: request))
        return .merged(
            LeaseSearch(
                request, for: String(decoding: lease, as: UTF8.self), among: searched,
                isHold: entry.properties.holdsOpen, context
            ) { [leases] in
                leases?.record($0, of: key)
            })
    }

    // MARK: Writes

    private func route(_ request: HTTP.Request, _ write: WritePlan, on entry: RouteEntry) -> ShardRoute {
        let fences = write.fences.map { shard(of: $0) }
        guard case .operation(let operation) = write.change else { return needsShard(request, entry.pattern) }
        if case .transaction(let transaction) = operation {
            return route(request, to: shards(of: transaction) + fences)
        }
        if let send = operation.action as? SendMessages {
            return route(request, to: shards(of: send.messages.flatMap(\.to)) + fences)
        }
        if case .deleteRange(let range) = operation {
            if let shard = sharding.shard(of: range) { return route(request, to: [shard] + fences) }
            guard addressed == nil, fences.isEmpty else {
                return needsShard(request, "a fenced deletion of this range")
            }
            return .merged(BroadcastMerger(.delete, context(request, write.traits)))
        }
        if addressed == nil, case .coordinate(.cancel(.id)) = operation {
            return .merged(BroadcastMerger(.request, context(request, write.traits)))
        }
        // Each shard has its own delay.
        if (operation.action as? BreakLock)?.lock == LockDelay.longLocks {
            guard let addressed else { return needsShard(request, "the lock delay of a restore") }
            return route(request, to: [addressed] + fences)
        }
        let rule: ShardRule? = entry.properties.shardRule
        if addressed == nil, rule == .all {
            return .merged(BroadcastMerger(.setting, context(request, write.traits)))
        }
        guard rule == .byName || rule == .byParticipant, let name = api.capture(of: request, on: entry)
        else { return needsShard(request, entry.pattern) }
        let deadLetter = (operation.action as? PutQueue)?.settings.deadLetter.map { [Array($0.utf8)] } ?? []
        return route(request, to: ([name] + deadLetter).map { sharding.shard(of: $0) } + fences)
    }

    private func routeImport(_ request: HTTP.Request, on entry: RouteEntry) -> ShardRoute {
        guard addressed == nil else {
            return .rejected(Problem(.crossShard, "import into '\(namespace)', which finds each key's shard"))
        }
        var traits = RequestTraits()
        let parameters = (try? api.accept(request, on: entry, traits: &traits)) ?? Parameters()
        let fences = try? api.fences(
            RequestContext(http: request, capture: [], second: nil, parameters: parameters, traits: traits))
        let shards = Set((fences ?? []).map { shard(of: $0) })
        guard shards.count <= 1 else { return route(request, to: Array(shards)) }
        return .merged(ImportMerger(fenceShard: shards.first, context(request, api.traits(of: request))))
    }

    private func shard(of fence: Fence) -> Int { sharding.shard(of: Array(fence.lock.name.utf8)) }

    private func shards(of recipients: [MessageRecipient]) -> [Int?] {
        recipients.map { sharding.shard(of: Array($0.inbox.utf8)) }
    }

    /// Returns the shard of everything that any branch of a transaction uses; nil for a range that spans
    /// shards.
    private func shards(of transaction: Transaction) -> [Int?] {
        let tested = transaction.conditions.flatMap { condition -> [Int?] in
            switch condition {
            case .value(let key, _, _), .revision(let key, _, _), .createRevision(let key, _, _),
                .version(let key, _, _), .lease(let key, _, _):
                [sharding.shard(of: key)]
            case .count(let range, _, _): [sharding.shard(of: range)]
            case .held(let fence, _): [shard(of: fence)]
            // Another shard may have the lease.
            case .leaseExists: [nil]
            }
        }
        return tested
            + (transaction.then + (transaction.otherwise ?? [])).flatMap { step -> [Int?] in
                switch step {
                case .put(let key, _, _), .delete(let key, _), .leasedPut(let key, _, _, _),
                    .increment(let key, _),
                    .get(let key):
                    [sharding.shard(of: key)]
                case .deleteRange(let range), .list(let range, _): [sharding.shard(of: range)]
                case .topic(let step): [sharding.shard(of: Array(step.topic.utf8))]
                case .participant(let step): shards(of: [step.participant] + step.messages.flatMap(\.to))
                case .transaction(let nested): shards(of: nested)
                case .enqueue(let queue, _), .acknowledge(let queue, _):
                    [sharding.shard(of: Array(queue.utf8))]
                }
            }
    }

    // MARK: Reads

    private func routeList(_ request: HTTP.Request, _ read: ReadPlan, on entry: RouteEntry, cursor: [UInt8]?)
        -> ShardRoute
    {
        var query: ListMerger.Query
        let parameters = (try? Parameters(request.query, of: entry)) ?? Parameters()
        let limit = (try? api.limit(parameters)) ?? api.settings.limits.pageCount
        switch read.target {
        case .range(let range):
            if let shard = sharding.shard(of: range.range) { return route(request, to: [shard]) }
            if let addressed, !lineage.layouts.isEmpty {
                return routeList(request, of: range, inDivided: addressed, cursor: cursor)
            }
            if range.sort != .key { return needsShard(request, "sorting this range") }
            query = .init(
                fingerprint: range.fingerprint, limit: range.limit, listsKeys: true, link: range.link)
            (query.hasDelimiter, query.isDescending) = (range.delimiter != nil, range.descending)
        case .difference(let difference):
            return sharding.shard(of: difference.range).map { route(request, to: [$0]) }
                ?? needsShard(request, "a diff of this range")
        case .query(let list):
            guard case .merged(let nameField) = entry.properties.shardRule else {
                return needsShard(request, entry.pattern)
            }
            query = .init(fingerprint: list.fingerprint, limit: limit, link: PageLink(request))
            query.nameField = nameField
        default: return needsShard(request, entry.pattern)
        }
        if let addressed { return .shard(addressed, request) }
        if let name = [Parameter.rev, .since, .after, .minRevision].first(where: { parameters[$0] != nil }) {
            return needsShard(request, "\(name.rawValue) on this range")
        }
        let context = context(request, read.traits)
        if case .range(let range) = read.target, range.content == .count {
            return .merged(BroadcastMerger(.count, context))
        }
        let position = cursor.flatMap {
            ListMerger.Cursor($0, of: query.fingerprint, shards: sharding.count)
                ?? lineage.cursor(continuing: $0, of: query.fingerprint)
        }
        if let cursor, position == nil {
            return .rejected(
                parameters.invalid(.cursor, cursor, "must be the 'next' value from the same list"))
        }
        if cursor != nil, parameters[.at] != nil {
            return .rejected(
                Problem(.badRequest, "at cannot be combined with cursor, which includes the time"))
        }
        return .merged(ListMerger(query, after: position, context))
    }

    /// A token from before a division would skip the keys that other shards have got, so it is refused.
    private func routeList(
        _ request: HTTP.Request, of range: RangeQuery, inDivided shard: Int, cursor: [UInt8]?
    )
        -> ShardRoute
    {
        var range: RangeQuery = range
        range.layout = UInt64(sharding.count)
        if let cursor, CursorPosition(cursor, of: range.fingerprint) == nil {
            let detail: String =
                "cursor is from another list, or from before the shard was divided: "
                + "list again without it, through /ns/\(namespace) to get the keys of all shards"
            return .rejected(Problem(.badRequest, detail))
        }
        return .shard(shard, request.replacingFields([(RangeQuery.layoutHeader, "\(sharding.count)")]))
    }

    private func routeWatch(_ request: HTTP.Request, _ watch: WatchQuery, _ read: ReadPlan) -> ShardRoute {
        let shards = Set(watch.request.filter.parts.map { sharding.shard(of: $0.range) })
        let owner: Int? = shards.count == 1 ? shards.first ?? nil : nil
        let single: Int? = owner ?? addressed
        func resume(_ request: HTTP.Request, in shard: Int, from next: UInt64) -> ShardRoute {
            guard owner == nil, lineage.precedesDivision(next, ofIndex: shard) else {
                return route(request, to: [shard])
            }
            let detail: String =
                "the shard was divided after this position, and other shards have some of its keys now: "
                + "start again without from, through /ns/\(namespace) to get the keys of all shards"
            return .rejected(Problem(.compacted, detail))
        }
        // A shard checks its own positions.
        if let single, watch.position?.numbers.count ?? 1 == 1 {
            guard case .from(let revision) = watch.request.start else { return route(request, to: [single]) }
            return resume(request, in: single, from: revision.rawValue)
        }
        var start: StreamPosition? = watch.position
        if let position = start, !position.belongs(to: history, shards: sharding.count) {
            guard let numbers = lineage.numbers(continuing: position, root: rootHistory) else {
                return .rejected(HTTPAPI.foreignPosition)
            }
            start = StreamPosition(numbers, history: history)
        }
        if let single, let position = start {
            let resumed: HTTP.Request = request.replacingFields([("last-event-id", nil)])
                .replacingParameters([("from", "\(position.numbers[single])"), ("snapshot", nil)])
            return resume(resumed, in: single, from: position.numbers[single])
        }
        // Revision 1 is the beginning of every shard.
        if start == nil, case .from(let revision) = watch.request.start {
            guard revision.rawValue == 1 || lineage.precedesShards(revision.rawValue) else {
                return .rejected(
                    Problem(
                        .crossShard, "this watch spans shards, so from must be a position, not a revision"))
            }
            start = StreamPosition(
                Array(repeating: revision.rawValue, count: sharding.count), history: history)
        }
        guard read.freshness.minRevision == nil else {
            return needsShard(request, "min_revision on this range")
        }
        return .merged(WatchMerger(watch.request, from: start, context(request, read.traits)))
    }

    // MARK: Results

    private func route(_ request: HTTP.Request, to shards: [Int?]) -> ShardRoute {
        guard let shard = shards.first ?? addressed ?? 0, shards.allSatisfy({ $0 == shard }) else {
            let rule =
                sharding.depth == 0
                ? "each name has its own shard"
                : """
                names share a shard if their first \(sharding.depth) \
                segment\(sharding.depth == 1 ? " is" : "s are") equal
                """
            let names = Set(shards.compactMap(\.self)).sorted().prefix(4).map(String.init)
            let which = names.count > 1 ? " (\(names.joined(separator: ", ")))" : ""
            return .rejected(
                Problem(.crossShard, "the request spans shards of '\(namespace)'\(which), where \(rule)"))
        }
        // A client may still use the name that the shard's parent had.
        if let addressed, addressed != shard, !lineage.successors(ofIndex: addressed).contains(shard) {
            let name = sharding.name(ofShard: shard, in: namespace)
            return .rejected(
                Problem(.crossShard, "the request belongs to the shard \(name): use /ns/\(namespace)"))
        }
        return .shard(shard, request)
    }

    /// Routes a request that makes sense only for one shard, which the client must choose.
    private func needsShard(_ request: HTTP.Request, _ subject: String) -> ShardRoute {
        if let addressed { return .shard(addressed, request) }
        let last = sharding.name(ofShard: sharding.count - 1, in: namespace)
        return .rejected(
            Problem(
                .crossShard,
                "\(subject) needs a single shard: address one, from /ns/\(namespace).0 to /ns/\(last)"))
    }

    private func context(_ request: HTTP.Request, _ traits: RequestTraits) -> MergeContext {
        var context: MergeContext = MergeContext(
            request, namespace: namespace, sharding: sharding, traits: traits, api: api)
        context.history = history
        context.lineage = lineage
        return context
    }
}

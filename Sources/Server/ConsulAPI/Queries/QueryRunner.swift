import Admission
import HTTP
import Primitives
import Store

/// A query from its first evaluation to its response.
final class PendingQuery {
    let call: ConsulCall, query: ConsulQuery, options: ReadOptions
    /// When the query is answered even if nothing has changed.
    let deadline: Instant
    /// Whether the topic may have changed since the last evaluation began.
    var isWoken = false
    fileprivate var isEvaluating = false

    fileprivate init(_ call: ConsulCall, _ query: ConsulQuery, _ options: ReadOptions, at now: Instant) {
        (self.call, self.query, self.options) = (call, query, options)
        deadline = options.index == 0 ? .zero : now + options.wait
    }
}

/// Answers queries, at once or when their index has moved.
final class QueryRunner {
    /// Equal for queries that have the same result in the same state.
    private struct Identity: Hashable {
        let path: [UInt8]
        let query: [UInt8]
        let token: [UInt8]?
        let certificate: String?
        /// The agent's routes show the instances of the client's host.
        let address: String?
        let wantsText: Bool
        let isDue: Bool

        init(_ call: ConsulCall, isDue: Bool) {
            path = call.request.path
            query = call.request.query
            token = call.token
            certificate = call.client.certificateName
            address = call.route == .key ? nil : call.client.address
            wantsText = call.wantsText
            self.isDue = isDue
        }
    }

    private static let maxCachedBytes = 4 << 20

    let blocked = BlockingQueries()
    private let executor: CallExecutor
    private var cache: [[UInt8]: (index: UInt64, response: Response)] = [:]
    private var cachedBytes = 0

    init(_ executor: CallExecutor) { self.executor = executor }

    func run(_ query: ConsulQuery, for call: ConsulCall, isCaughtUp: Bool = false) throws(ConsulError) {
        let options: ReadOptions = try ReadOptions(call, hasLeader: executor.backend.leaderContact.isKnown)
        let pending = PendingQuery(call, query, options, at: executor.backend.now)
        call.heldPermissions = query.permissions
        executor.authorize(call, query.permissions) { [self] in
            if isCaughtUp || options.accepts(age: executor.backend.leaderContact.age) {
                return begin(pending)
            }
            guard options.maxLag == nil, let local = try? ReadOptions(call, hasLeader: false),
                local.maxLag != nil
            else {
                return executor.catchUp(call) { [self] in begin(pending) }
            }
            // The quorum may be gone although the node still knows a leader.
            executor.backend.readIndex { [self] error in
                guard !call.isFinished else { return }
                let next: PendingQuery =
                    error == nil ? pending : PendingQuery(call, query, local, at: executor.backend.now)
                executor.scheduler.run(call, .ordinary) { [self] in begin(next) }
            }
        }
    }

    /// A query is registered before it is evaluated, because the state may change during a slow evaluation.
    private func begin(_ pending: PendingQuery) {
        if pending.options.index > 0 {
            guard blocked.count < BlockingQueries.maxCount, pending.call.acquire(.waiter) == nil else {
                return pending.call.fail(ConsulError(429, "too many blocking queries"))
            }
            pending.call.channel.beginLongPoll()
            blocked.add(pending, in: executor.backend.keyspace)
        }
        evaluate(pending)
    }

    /// Evaluates some of the queries that have been woken or have timed out.
    func deliver() {
        for pending in blocked.takeWoken(in: executor.backend.keyspace, at: executor.backend.now) {
            executor.scheduler.run(pending.call, .ordinary) { [self] in evaluate(pending) }
        }
    }

    /// Ends the blocked queries whose callers are no longer allowed to make them.
    func reauthorize() { for pending in blocked.all { _ = isAllowed(pending) } }

    private func evaluate(_ pending: PendingQuery) {
        let (call, query, options) = (pending.call, pending.query, pending.options)
        guard !pending.isEvaluating, isAllowed(pending) else { return }
        pending.isWoken = false
        let (state, isDue) = (executor.keyspace(for: call), pending.deadline <= executor.backend.now)
        if query.cacheKey != nil {
            guard isDue || options.isNew(query.topic.index(in: state), in: state),
                !respondFromCache(pending, state)
            else { return }
        }
        let work: @Sendable (Keyspace, Int) -> (index: UInt64, response: Response?)? = { state, maxBytes in
            let index = query.topic.index(in: state, known: options.index)
            return isDue || options.isNew(index, in: state) ? (index, query.render(state, maxBytes)) : nil
        }
        guard call.filter != nil || query.isSlow(state) else {
            if call.defersRendering, let rows = query.rows {
                let index: UInt64 = query.topic.index(in: state, known: options.index)
                guard isDue || options.isNew(index, in: state), !deferResponse(pending, rows(state), index)
                else { return }
            }
            return complete(pending, work(state, executor.maxResponseBytes))
        }
        pending.isEvaluating = true
        // Of many equal queries that wake together, only the first is rendered.
        executor.offload(
            call, work, key: Identity(call, isDue: isDue),
            isNeeded: { [self] in
                isAllowed(pending) && !respondFromCache(pending, executor.backend.keyspace)
            },
            needsMore: { $0 != nil && $0?.response == nil },
            then: { [self] in if isAllowed(pending) { complete(pending, $0, hasMemory: true) } })
    }

    /// Leaves the rendering of keys to the connection's thread. Returns false if that is not possible.
    private func deferResponse(_ pending: PendingQuery, _ rows: [Row], _ index: UInt64) -> Bool {
        let bytes: Int = rows.entryBytes
        guard !rows.isEmpty, executor.scheduler.node.responses.acceptsEstimate(of: bytes) else {
            return false
        }
        pending.call.finish(bytes: bytes) { [contact = contact(for: pending)] in
            var response: Response = KeyEndpoints.entries(rows)
            response.addQueryFields(index: index, contact: contact)
            return response
        }
        return true
    }

    private func contact(for pending: PendingQuery) -> (isKnown: Bool, age: Int64) {
        pending.options.maxLag == nil ? (true, 0) : executor.backend.leaderContact
    }

    /// Ends the query if it is not allowed.
    private func isAllowed(_ pending: PendingQuery) -> Bool {
        if !pending.call.isFinished, let refusal = executor.admission.reauthorize(pending.call) {
            pending.call.refuse(refusal)
        }
        return !pending.call.isFinished
    }

    private func respondFromCache(_ pending: PendingQuery, _ state: Keyspace) -> Bool {
        guard let key = cacheKey(of: pending.query), let cached = cache[key],
            cached.index == pending.query.topic.index(in: state)
        else { return false }
        respond(pending, cached.response, cached.index)
        return true
    }

    /// A query that names no permission is filtered for each caller instead, so its result is not shared.
    private func cacheKey(of query: ConsulQuery) -> [UInt8]? {
        query.permissions.isEmpty && executor.admission.access.isEnabled ? nil : query.cacheKey
    }

    private func complete(
        _ pending: PendingQuery, _ result: (index: UInt64, response: Response?)?, hasMemory: Bool = false
    ) {
        pending.isEvaluating = false
        guard let (index, response) = result else { return pending.isWoken ? evaluate(pending) : () }
        if let key = cacheKey(of: pending.query), let response, response.body.count <= Self.maxCachedBytes / 2
        {
            // Replaced entries stay in the count, which only makes the cache start over sooner.
            let cost = key.count + response.body.count + 512
            if cachedBytes + cost > Self.maxCachedBytes { (cache, cachedBytes) = ([:], 0) }
            (cache[key], cachedBytes) = ((index, response), cachedBytes + cost)
        }
        respond(pending, response, index, hasMemory: hasMemory)
    }

    private func respond(
        _ pending: PendingQuery, _ response: Response?, _ index: UInt64, hasMemory: Bool = false
    ) {
        guard var response, response.body.count <= executor.maxResponseBytes else {
            return pending.call.fail(.responseTooLarge)
        }
        guard hasMemory || executor.scheduler.hasMemory(for: pending.call, bytes: response.body.count) else {
            pending.isEvaluating = true
            return executor.scheduler.awaitMemory(pending.call, bytes: response.body.count) { [self] in
                pending.isEvaluating = false
                evaluate(pending)
            }
        }
        response.addQueryFields(index: index, contact: contact(for: pending))
        pending.call.finish(response)
    }
}

import API
import Admission
import HTTP
import NodeServices
import Primitives
import ReplicaRuntime
import Reservations
import Store
import Transport

/// Performs the steps of a request that spans shards. Local shards are called through a channel in
/// memory, so that all are authorized and paced alike.
final class MergedRequest: RelayedWork {
    private unowned let service: RelayService
    private let merger: any ShardMerger
    private let shards: [Namespace]
    private let isHead: Bool
    /// A write has the same ID in all shards.
    private let id: RequestID?
    private var writer: StreamWriter
    private var calls: [RelayCall?]
    private var unacknowledged: [Int]
    private var hasEnded = false
    /// Nil for a long poll, which needs all shards at once.
    private let limitedOwner: FlowKey?
    private let fanOut: FanOutLimiter<FlowKey, UInt64>
    /// The shards whose calls count against the limit.
    private var counted: Set<Int> = []
    /// The call that waits for memory, or for the fan-out limit.
    private var deferred: MergeStep?
    /// Until the first call, the request can be rejected without any effect.
    private var unsent: Request?
    private let deadline: Instant
    private var hasWaited: Bool = false
    private var hasUnavailableShard: Bool = false
    private let memory: MergeMemory
    /// The weakest consistency and the greatest lag of the shards' responses.
    private var consistency: String?, lag: Int?

    init(
        _ merger: any ShardMerger, for request: Request, shards: [Namespace], on handle: RequestHandle,
        service: RelayService
    ) {
        let merger: any ShardMerger = merger.grouping(shards) { [host = service.client.host] shard in
            let entry: Namespace? = host.catalogue[shards[shard].name]
            return entry?.group == shards[shard].group && entry?.residence == shards[shard].residence
        }
        (self.merger, self.shards, self.service, isHead) = (merger, shards, service, request.method == .head)
        writer = StreamWriter(transport: service.client.transport, handle: handle)
        (calls, unacknowledged) = (shards.map { _ in nil }, shards.map { _ in 0 })
        let api: HTTPAPI = service.client.responder.api
        let waits: Bool = !merger.isEndless && (api.isWatch(request) || api.isLongLived(request))
        limitedOwner = waits ? nil : shards.first.map { service.client.owner(of: handle, in: $0.name) }
        fanOut = merger.isEndless ? service.rations.startingWatches : service.rations.listCalls
        unsent = request
        id = service.client.requestID(for: request, on: handle)
        deadline = service.now + api.timeout(of: request)
        memory = MergeMemory(
            for: merger, of: limitedOwner, on: handle, queue: service.rations.merges,
            responses: service.client.transport.buffers.responses)
    }

    func resume() {
        // A deferred call starts even if the client does not read, because other requests wait behind it.
        while !hasEnded, let step = deferred.take() ?? nextStep(), perform(step) {}
        guard !hasEnded else { return }
        memory.update()
        resumeNextRequest()
        for shard in shards.indices where unacknowledged[shard] > 0 && merger.wantsMore(from: shard) {
            guard memory.mayReceive(from: shard) else { continue }
            calls[shard]?.acknowledge(unacknowledged[shard])
            unacknowledged[shard] = 0
        }
    }

    private func nextStep() -> MergeStep? { writer.isReady() && memory.mayProduce ? merger.next() : nil }

    /// Returns whether the next step may follow at once.
    private func perform(_ step: MergeStep) -> Bool {
        switch step {
        case .request(_, let shard) where hasWaited && hasUnavailableShard && deadline <= service.now:
            // In an outage, each further round of calls would take the whole timeout again.
            if let owner = limitedOwner { fanOut.release(0, of: owner, withdrawing: writer.handle.rawValue) }
            merger.fail(
                Problem(.namespaceUnavailable, "unavailable shards have used up the timeout"), from: shard)
            return true
        case .request(_, let shard) where !memory.reserveCall(to: shard):
            if let page = merger.endEarly() { return perform(.respond(page)) }
            deferred = step
        case .request(let request, let shard):
            if let owner = limitedOwner,
                !fanOut.acquire(for: writer.handle.rawValue, of: owner, hasBegun: unsent == nil)
            {
                deferred = step
                hasWaited = true
                return false
            }
            unsent = nil
            counted.insert(shard)
            let call = RelayCall(
                request, to: shards[shard], for: writer.handle, id: id, through: service.client)
            (calls[shard], unacknowledged[shard]) = (call, 0)
            call.start { [self] in receive($0, from: shard) }
            return true
        case .forward(let request, let shard):
            end()
            service.forward(request, to: shards[shard], on: writer.handle)
        case .respond(let response):
            end()
            service.respond(withFreshness(response), on: writer.handle)
        case .begin(let head):
            if writer.begin(withFreshness(head), isFinite: !merger.isEndless), !isHead { return true }
            end()
            writer.end([])
        case .write(let bytes):
            writer.write(bytes)
            service.pause(writer.handle)
        case .end(let last):
            end()
            writer.end(last)
        case .abort(let last):
            writer.write(last)
            end()
            writer.transport.close(writer.handle)
        case .pause: service.pause(writer.handle)
        }
        return false
    }

    private func receive(_ event: RelayCall.Event, from shard: Int) {
        switch event {
        case .part(let head, let length, let body, let isLast):
            if consistency != "stale" { consistency = head?.fieldText("Parley-Consistency") ?? consistency }
            if let reported = head?.fieldText("Parley-Lag-Ms").flatMap({ Int($0) }) {
                lag = max(lag ?? 0, reported)
            }
            merger.receive(head: head, body: body, isLast: isLast, from: shard)
            unacknowledged[shard] += body.count
            if head?.status ?? 0 >= 500 { hasUnavailableShard = true }
            if isLast || merger.isEndless, counted.remove(shard) != nil { release(1) }
            if isLast { memory.endCall(to: shard) } else { memory.expect(length, from: shard) }
            if !body.isEmpty { memory.update() }
            if !isLast, memory.isExceeded {
                calls[shard].take()?.cancel()
                merger.fail(Problem(.slowConsumer), from: shard)
            }
        case .failed(let problem):
            hasUnavailableShard = true
            memory.endCall(to: shard)
            merger.fail(problem, from: shard)
            if counted.remove(shard) != nil { release(1) }
        }
        service.pause(writer.handle)
    }

    private func release(_ count: Int) {
        guard let owner = limitedOwner else { return }
        fanOut.release(count, of: owner, withdrawing: hasEnded ? writer.handle.rawValue : nil)
        resumeNextRequest()
    }

    private func resumeNextRequest() {
        if let owner = limitedOwner, let next = fanOut.next(of: owner) {
            service.pause(RequestHandle(rawValue: next))
        }
    }

    private func withFreshness(_ response: consuming Response) -> Response {
        if let id { response.identifyError(by: id) }
        if let consistency { response.setField("Parley-Consistency", consistency) }
        if let lag { response.setField("Parley-Lag-Ms", String(lag)) }
        return response
    }

    private func end() {
        hasEnded = true
        memory.release()
        for call in calls { call?.cancel() }
        calls = shards.map { _ in nil }
        release(exchange(&counted, with: []).count)
        service.finish(writer.handle)
    }

    func checkTimeouts() {
        if memory.isWaiting {
            // Nothing reports that a limit has risen, or that another thread has freed memory.
            service.scheduler.node.responses.recordShortage()
            service.pause(writer.handle)
        }
        if memory.hasTimedOut(at: service.now) {
            deferred = nil
            merger.fail(Problem(.overloaded, "the list waited too long for memory"), from: 0)
            if let step = merger.next() { _ = perform(step) }
            return
        }
        guard deferred != nil, let unsent, deadline <= service.now else { return }
        end()
        let problem: Problem = Problem(
            .overloaded, "the request waited too long behind other requests that span shards")
        service.reject(
            unsent, problem, on: writer.handle, id: id,
            in: Namespace.split(shards.first?.name ?? "").namespace)
    }
    func clientClosed() { end() }

    func endIfLongLived() {
        guard merger.isEndless else { return }
        for shard in shards.indices { merger.fail(Problem(.shuttingDown), from: shard) }
        resume()
    }
}

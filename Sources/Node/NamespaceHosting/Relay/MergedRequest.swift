import API
import HTTP
import HTTPServer
import NodeServices
import ReplicaRuntime
import Store

/// Performs the steps of a request that spans shards. Local shards are also called through the relay, so that
/// all are authorized and paced alike.
final class MergedRequest: RelayedWork {
    private unowned let service: RelayService
    private let merger: any ShardMerger
    private let shards: [Namespace]
    private let isHead: Bool
    private var writer: StreamWriter
    private var calls: [RelayCall?]
    private var unacknowledged: [Int]
    private var hasEnded = false
    /// The weakest consistency and the greatest lag of the shards' responses.
    private var consistency: String?, lag: Int?

    init(
        _ merger: any ShardMerger, for request: Request, shards: [Namespace], on handle: RequestHandle,
        service: RelayService
    ) {
        (self.merger, self.shards, self.service, isHead) = (merger, shards, service, request.method == .head)
        writer = StreamWriter(transport: service.services.transport, handle: handle)
        (calls, unacknowledged) = (shards.map { _ in nil }, shards.map { _ in 0 })
    }

    func resume() {
        while !hasEnded, writer.isReady(), let step = merger.next(), perform(step) {}
        for shard in shards.indices where unacknowledged[shard] > 0 && merger.wantsMore(from: shard) {
            calls[shard]?.acknowledge(unacknowledged[shard])
            unacknowledged[shard] = 0
        }
    }

    /// Returns whether the next step may follow at once.
    private func perform(_ step: MergeStep) -> Bool {
        switch step {
        case .request(let request, let shard):
            let call = RelayCall(request, to: shards[shard], for: writer.handle, through: service.client)
            (calls[shard], unacknowledged[shard]) = (call, 0)
            call.start { [self] in receive($0, from: shard) }
            return true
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
        case .pause: service.pause(writer.handle)
        }
        return false
    }

    private func receive(_ event: RelayCall.Event, from shard: Int) {
        switch event {
        case .part(let head, _, let body, let isLast):
            if consistency != "stale" { consistency = head?.fieldText("Parley-Consistency") ?? consistency }
            if let reported = head?.fieldText("Parley-Lag-Ms").flatMap({ Int($0) }) {
                lag = max(lag ?? 0, reported)
            }
            merger.receive(head: head, body: body, isLast: isLast, from: shard)
            unacknowledged[shard] += body.count
        case .failed(let problem): merger.fail(problem, from: shard)
        }
        service.pause(writer.handle)
    }

    private func withFreshness(_ response: consuming Response) -> Response {
        if let consistency { response.setField("Parley-Consistency", consistency) }
        if let lag { response.setField("Parley-Lag-Ms", String(lag)) }
        return response
    }

    private func end() {
        hasEnded = true
        for call in calls { call?.cancel() }
        calls = shards.map { _ in nil }
        service.finish(writer.handle)
    }

    func checkTimeouts() {}
    func clientClosed() { end() }

    func endIfLongLived() {
        guard merger.isEndless else { return }
        for shard in shards.indices { merger.fail(Problem(.shuttingDown), from: shard) }
        resume()
    }
}

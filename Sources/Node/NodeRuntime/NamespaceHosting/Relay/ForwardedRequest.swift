import API
import HTTP
import NodeServices
import Primitives
import ReplicaRuntime
import Reservations
import Store
import Watches

/// Passes one request to a replica on another node, and its response back to the client.
final class ForwardedRequest: RelayedWork {
    private static let growthDivisor: Int = 8

    private unowned let service: RelayService
    /// The request without its body.
    private var request: Request
    private let namespace: Namespace
    private let handle: RequestHandle
    private let call: RelayCall
    private let isLongLived: Bool
    private var writer: StreamWriter
    private var isEndless = false
    private var format: WatchFormat = .lines
    /// The last two bytes that the client has got of a watch.
    private var tail: [UInt8] = Array("\n\n".utf8)
    private var unacknowledged = 0
    private var memory: ForwardedMemory = ForwardedMemory()
    private var remainingGrowth: Int = 1 << 20
    private var nextSilenceCheck: Instant

    init(
        _ request: Request, to namespace: Namespace, on handle: RequestHandle,
        after first: RelayCall.FirstAttempt?, service: RelayService
    ) {
        let transport = service.client.transport
        (self.request, self.namespace, self.handle, self.service) = (request, namespace, handle, service)
        self.request.body = []
        var sent = request
        // The response to the relaying POST must have the body that its head announces.
        if sent.method == .head { sent.method = .get }
        let id: RequestID? = first == nil ? service.client.requestID(for: request, on: handle) : nil
        call = RelayCall(sent, to: namespace, for: handle, id: id, after: first, through: service.client)
        isLongLived = service.client.responder.api.isLongLived(request)
        writer = StreamWriter(transport: transport, handle: handle)
        nextSilenceCheck = service.now + LongPollManager.maxSilence
    }

    func start() {
        if isLongLived { writer.transport.watch(handle) }
        // The upload of a restore is for its seed alone.
        if namespace.servesClients { call.onDivided = { [weak self] in self?.chooseShardAgain($0) } }
        call.start { [self] in handle($0) }
    }

    private func chooseShardAgain(_ sent: Request) {
        var original: Request = sent
        original.method = request.method
        service.finish(handle)
        writer.transport.watch(handle, false)
        service.onDivided(original, namespace.baseName, handle)
    }

    private func handle(_ event: RelayCall.Event) {
        guard memory.admits(event, to: request, on: handle, of: call.owner, in: service) else {
            call.cancel()
            return handle(.failed(ForwardedMemory.problem(for: request)))
        }
        guard case .part(let head, let length, let body, let isLast) = event else {
            if case .failed(let problem) = event { fail(problem) }
            return
        }
        if var head {
            let hold = head.fieldText(HoldDescriptor.header.description).flatMap {
                HoldDescriptor(encoded: $0)
            }
            head.removeField(HoldDescriptor.header)
            service.addRouteHeaders(to: &head, for: namespace)
            if isLast {
                head.body = body
                return service.respond(head, on: handle)
            }
            isEndless = length == nil && !request.path.elementsEqual("/kv".utf8)
            if call.isWatch, head.fieldText("Content-Type")?.hasPrefix("text/event-stream") == true {
                format = .events
            }
            guard writer.begin(head, length: length, isFinite: !isEndless) else {
                service.finish(handle)
                return clientClosed()
            }
            if request.method == .head { return end([]) }
            if let hold {
                service.rateLimits.endWait(on: handle)
                let relayed = RelayedHold(hold, of: request, in: namespace, writer: writer, service: service)
                return service.add(relayed, on: handle).adopt(call, body: body)
            }
        }
        if isLast { return end(body) }
        writer.write(body)
        if call.isWatch { for byte in body.suffix(2) { (tail[0], tail[1]) = (tail[1], byte) } }
        unacknowledged += body.count
        resume()
    }

    /// Responds with an error, or ends a watch with one. Any other response that has begun is broken off.
    private func fail(_ problem: Problem) {
        guard writer.hasBegun else {
            return service.reject(request, problem, on: handle, id: call.requestID, in: namespace.name)
        }
        let isBetweenLines: Bool = tail.suffix(format == .events ? 2 : 1).allSatisfy {
            $0 == UInt8(ascii: "\n")
        }
        guard call.isWatch, isEndless, isBetweenLines else { return service.abort(handle) }
        // A watch changes nothing, even if it is a POST.
        let error: Problem =
            problem.code == .outcomeUnknown ? Problem(.namespaceUnavailable, problem.detail) : problem
        end(service.client.responder.api.lastLine(error, format, context: nil))
    }

    private func end(_ last: [UInt8]) {
        call.cancel()
        service.finish(handle)
        writer.transport.watch(handle, false)
        writer.end(last)
    }

    func resume() {
        guard writer.isReady() else { return }
        // The window grows while the client keeps up, or a distant replica would limit a download's rate.
        let wanted: Int = isEndless ? 0 : min(unacknowledged / Self.growthDivisor, remainingGrowth)
        let growth: Int = wanted > 0 && memory.mayGrow(by: wanted, in: service) ? wanted : 0
        remainingGrowth -= growth
        call.acknowledge(unacknowledged + growth)
        unacknowledged = 0
    }

    /// Gives up the place of a waiting client that has vanished, so that it is granted nothing.
    func checkTimeouts() {
        guard isLongLived, !writer.hasBegun, !request.method.isSafe, nextSilenceCheck <= service.now else {
            return
        }
        nextSilenceCheck = service.now + .seconds(1)
        guard writer.transport.silence(of: handle) > LongPollManager.maxSilence else { return }
        call.cancel()
        service.abort(handle)
    }

    func clientClosed() {
        // The replica may have begun a hold whose response has not arrived yet.
        call.cancel(clientClosed: isLongLived && !request.method.isSafe)
    }

    func endIfLongLived() {
        guard isEndless || isLongLived && !writer.hasBegun else { return }
        call.cancel()
        fail(Problem(request.method.isSafe || call.isWatch ? .shuttingDown : .outcomeUnknown))
    }
}

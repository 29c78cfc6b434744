import Admission
import HTTP
import NodeServices
import Primitives
import Reservations

/// Sends large response bodies in chunks, and limits the memory that unsent responses use.
package final class ResponseBuffers: EnvironmentAccess {
    package let environment: NodeEnvironment
    private let transport: any ClientTransport
    private let scheduler: CallScheduler
    let memory: ResponseMemory
    private var tickets: [RequestHandle: Ticket] = [:]
    /// The bodies whose next chunk waits for its turn.
    private var queued: Set<RequestHandle> = []
    /// Large response bodies that are being sent.
    private var bodies: [RequestHandle: ChunkedBody] = [:]
    /// The maximum bytes that unsent responses may use. It is adjusted as the free memory changes.
    package var limit: Int { memory.limit }
    private var reservation: Reservation = Reservation()

    init(environment: NodeEnvironment, transport: any ClientTransport, scheduler: CallScheduler) {
        self.scheduler = scheduler
        memory = scheduler.node.responses
        self.environment = environment
        self.transport = transport
    }

    var deadline: Instant { hasReadyBody ? .zero : .never }

    func requestClosed(_ handle: RequestHandle) {
        guard bodies[handle] != nil else { return }
        remove(handle)
        updateAccount()
    }

    package var isEmpty: Bool { bodies.isEmpty }

    func add(_ body: ChunkedBody.Source, of ticket: Ticket, for handle: RequestHandle) {
        bodies[handle] = ChunkedBody(body)
        tickets[handle] = ticket
        updateAccount()
    }

    private func remove(_ handle: RequestHandle) {
        bodies[handle] = nil
        tickets[handle] = nil
        queued.remove(handle)
    }

    func unsentBytes(of handle: RequestHandle) -> Int {
        transport.outputCount(of: handle) + (bodies[handle]?.byteCount ?? 0)
    }

    private var bodyBytes: Int = 0 { didSet { reservation.hold(bodyBytes, in: memory.buffers.responses) } }

    private func updateAccount() { bodyBytes = bodies.values.reduce(0) { $0 + $1.byteCount } }

    /// Whether there is memory for output that could be postponed. The last quarter of the limit is reserved
    /// for responses that cannot be postponed and would otherwise be rejected.
    var hasSpareMemory: Bool { memory.buffers.responses.hasSpare }

    static var smallOutput: Int { ResponseMemory.smallBytes }

    /// Whether more output may be buffered for a connection. A small amount is always allowed, so that small
    /// reads keep working.
    func mayBuffer(_ count: Int, on handle: RequestHandle) -> Bool {
        transport.outputCount(of: handle) + count <= Self.smallOutput || !memory.buffers.responses.isFull
    }

    /// Returns the work that renders a large response once its memory is reserved; nil if it can never fit.
    func rendering(of bytes: Int, _ render: @escaping @Sendable () -> Response) -> PoolWork<Response>? {
        // A growing buffer exists twice while it is copied.
        bytes <= limit ? PoolWork(responseBytes: min(2 * bytes, limit)) { render } : nil
    }

    /// Sends the next chunk of each large body whose client has read most of the previous one.
    func sendNextParts() {
        guard !bodies.isEmpty else { return }
        for handle in bodies.keys.sorted(by: { $0.slot < $1.slot }) where isReady(handle) {
            guard let ticket = tickets[handle], let body = bodies[handle] else { continue }
            if !body.isSlow, scheduler.runNow(ticket, .bulk, { sendNextPart(of: handle) }) { continue }
            // A response that has begun is never shed. Its chunk is queued again instead.
            let call: AnyQueueableCall = AnyQueueableCall(
                ticket, isOpen: { [self] in queued.contains(handle) },
                refuse: { [self] _ in queued.remove(handle) })
            queued.insert(handle)
            guard body.isSlow else {
                scheduler.enqueue(call, .bulk) { [self] in
                    queued.remove(handle)
                    if isReady(handle) { sendNextPart(of: handle) }
                }
                continue
            }
            scheduler.offload(call, PoolWork { { body.withNextChunkRendered() } }) { [self] rendered in
                queued.remove(handle)
                bodies[handle] = rendered
                updateAccount()
            }
        }
    }

    private func sendNextPart(of handle: RequestHandle) {
        let before: Int = bodies[handle]?.byteCount ?? 0
        defer { bodyBytes += (bodies[handle]?.byteCount ?? 0) - before }
        guard let part = bodies[handle]?.next() else {
            remove(handle)
            return transport.endStream(handle)
        }
        if transport.write(handle, part) { return }
        // The chunk did not fit beside the data already queued, which can happen with a large value. Keep
        // it for a later attempt.
        if transport.isWaiting(handle) {
            bodies[handle]?.putBack(part)
        } else {
            remove(handle)
        }
    }

    /// Whether any large body is ready for its next chunk.
    private var hasReadyBody: Bool { !bodies.isEmpty && bodies.keys.contains { isReady($0) } }

    private func isReady(_ handle: RequestHandle) -> Bool {
        guard let body = bodies[handle], !queued.contains(handle) else { return false }
        let unsent = transport.outputCount(of: handle)
        guard body.pendingChunk == nil ? unsent < Self.streamBuffer : unsent == 0 else { return false }
        return !body.needsMemory || hasSpareMemory
    }

    /// The number of bytes of a large body that may be queued for a slow client.
    private static var streamBuffer: Int { 64 << 10 }
}

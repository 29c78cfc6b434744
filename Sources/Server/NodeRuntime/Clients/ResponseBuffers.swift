import API
import Consensus
import HTTP
import NodeCore
import Platform
import Primitives
import Replication
import Store
import WAL

/// Sends long bodies in parts, and keeps unsent responses within their share of memory.
final class ResponseBuffers: LoopComponent {
    let environment: NodeEnvironment
    private let transport: any ClientTransport
    /// Long bodies on their way.
    private var bodies: [RequestHandle: LongBody] = [:]
    /// Bytes that unsent responses may use. It follows the free memory.
    var limit = Int.max

    init(environment: NodeEnvironment, transport: any ClientTransport) {
        self.environment = environment
        self.transport = transport
    }

    func register(with scheduler: TurnScheduler) {
        scheduler.addDeadline { [self] in hasReadyBody ? .zero : .never }
        scheduler.on(.deliver) { [self] in sendNextParts() }
        scheduler.onRequestClosed { [self] in bodies[$0] = nil }
    }

    var isEmpty: Bool { bodies.isEmpty }

    func add(_ body: LongBody.Source, for handle: RequestHandle) { bodies[handle] = LongBody(body) }

    /// The memory of responses that clients have not read yet.
    var byteCount: Int { bodies.values.reduce(transport.bufferedOutput) { $0 + $1.byteCount } }

    /// Whether output that could also wait may be built. The last quarter is kept for what would be rejected.
    var hasSpareMemory: Bool { fits(limit / 4 * 3) }

    private func fits(_ limit: Int) -> Bool {
        // The first test saves the sum over all long bodies.
        transport.bufferedOutput < limit && byteCount < limit
    }

    static var smallOutput: Int { 4 << 10 }

    /// Whether a connection may get more output. A little is always allowed, so that small reads go on.
    func mayBuffer(_ count: Int, on handle: RequestHandle) -> Bool {
        transport.outputCount(of: handle) + count <= Self.smallOutput || fits(limit)
    }

    /// Gives every long body its next part, if the client has taken most of the last one.
    private func sendNextParts() {
        guard !bodies.isEmpty else { return }
        for handle in bodies.keys.sorted(by: { $0.slot < $1.slot }) where isReady(handle) {
            guard let part = bodies[handle]?.next() else {
                bodies[handle] = nil
                transport.endStream(handle)
                continue
            }
            if transport.write(handle, part) { continue }
            // A single value may need more room than there is beside what waits.
            if transport.isWaiting(handle) {
                bodies[handle]?.putBack(part)
            } else {
                bodies[handle] = nil
            }
        }
    }

    /// Whether a long body could go on at once.
    private var hasReadyBody: Bool { !bodies.isEmpty && bodies.keys.contains { isReady($0) } }

    private func isReady(_ handle: RequestHandle) -> Bool {
        guard let body = bodies[handle] else { return false }
        let unsent = transport.outputCount(of: handle)
        guard body.waiting == nil ? unsent < Self.streamBuffer : unsent == 0 else { return false }
        return !body.needsMemory || hasSpareMemory
    }

    /// Unsent bytes that the kernel takes of a large response. It would take megabytes, which count against a
    /// container's memory but not against the budget.
    static var largeOutputInKernel: Int32 { 256 << 10 }

    /// Bytes of a long body that may wait for a slow client.
    private static var streamBuffer: Int { 64 << 10 }
}

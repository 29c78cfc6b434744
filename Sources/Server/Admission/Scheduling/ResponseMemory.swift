package import Primitives
package import Reservations
import Synchronization

/// Shares the memory for unsent responses between all ports and flows. A flow may use as much as it leaves
/// free (Choudhury and Hahne, "Dynamic Queue Length Thresholds", 1998).
package final class ResponseMemory {
    /// A response up to this size never waits.
    package static let smallBytes: Int = BufferPool.smallBytes
    /// Below this part of the limit, responses of any size are accepted, and none is tracked.
    private static let plentyDivisor: Int = 8
    /// JSON takes this many bytes for a control character.
    private static let maxExpansion: Int = 6

    /// While memory is short, the etcd and Consul ports drop clients that read nothing for this long.
    package static let stallTimeout: Instant.TimeAmount = .seconds(5)

    /// What the instances of all event loops share.
    private final class Totals: Sendable {
        /// The large responses that each flow has not read. They are counted while memory is scarce.
        let unread: Mutex<[FlowKey: Int]> = Mutex([:])
    }

    private struct TrackedResponse {
        let ticket: Ticket
        let flow: FlowKey
        let measure: () -> Int
        var bytes: Int = 0
    }

    package let buffers: BufferBudget
    private let totals: Totals
    private var hasDenied: Bool = false
    private var shortageHandlers: [() -> Void] = []
    private var tracked: [TrackedResponse] = []

    /// Each event loop has an instance.
    init(buffers: BufferBudget, sharingWith other: ResponseMemory?) {
        self.buffers = buffers
        totals = other?.totals ?? Totals()
    }

    package var limit: Int {
        get { buffers.responses.limit }
        set { buffers.responses.limit = newValue }
    }

    package func onShortage(_ handler: @escaping () -> Void) { shortageHandlers.append(handler) }

    package var unsentBytes: Int { buffers.responses.used }

    /// Whether a response may have to wait.
    package var isScarce: Bool { unsentBytes > limit / Self.plentyDivisor }

    /// Whether a response of about `bytes` may be queued before it is rendered. No flow is charged for such
    /// responses, so memory must stay plentiful even if all of them grow.
    package func acceptsEstimate(of bytes: Int) -> Bool {
        bytes <= Self.smallBytes || (unsentBytes + bytes) * Self.maxExpansion <= limit / Self.plentyDivisor
    }

    /// Records that a response has had to wait on another event loop.
    package func recordShortage() { hasDenied = true }

    /// Returns whether memory is short, or has been since the last call, and if so, notifies the ports.
    package func takeShortage() -> Bool {
        defer { hasDenied = false }
        guard hasDenied || !buffers.responses.hasSpare else { return false }
        for handler in shortageHandlers { handler() }
        return true
    }

    /// Reserves the memory of a response that is about to be rendered. One that can be cut short gets up to
    /// `maxBytes`, as far as that is a quarter of the free memory.
    func reserveForRendering(_ bytes: Int, upTo maxBytes: Int) -> Reservation {
        var reservation: Reservation = Reservation()
        let free: Int = limit - unsentBytes - buffers.rendering.used
        reservation.hold(max(bytes, min(maxBytes, free / 4)), in: buffers.rendering)
        return reservation
    }

    func hasRoom(for flow: Flow, bytes: Int) -> Bool {
        let used: Int = unsentBytes + buffers.rendering.used
        if used <= limit / Self.plentyDivisor { return true }
        let unread: Int = totals.unread.withLock { $0[flow.key] ?? 0 }
        if unread + bytes <= limit - used { return true }
        hasDenied = true
        return false
    }

    func track(_ ticket: Ticket, _ measure: @escaping () -> Int) {
        guard !ticket.isTracked, isScarce, let flow = ticket.flow else { return }
        ticket.isTracked = true
        tracked.append(TrackedResponse(ticket: ticket, flow: flow.key, measure: measure))
        update(at: tracked.count - 1)
    }

    /// Accounts for what the clients have read.
    func refresh() {
        guard !tracked.isEmpty else { return }
        for index in tracked.indices { update(at: index) }
        tracked.removeAll { response in
            response.ticket.isTracked = response.bytes > 0
            return response.bytes == 0
        }
    }

    private func update(at index: Int) {
        let bytes: Int = tracked[index].measure()
        let change: Int = bytes - exchange(&tracked[index].bytes, with: bytes)
        guard change != 0 else { return }
        let flow: FlowKey = tracked[index].flow
        totals.unread.withLock { unread in
            let sum: Int = unread[flow, default: 0] + change
            unread[flow] = sum == 0 ? nil : sum
        }
    }
}

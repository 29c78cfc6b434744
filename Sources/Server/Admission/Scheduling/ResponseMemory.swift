package import Primitives
import Synchronization

/// Shares the memory for unsent responses between all ports and flows. A flow may use as much as it leaves
/// free (Choudhury and Hahne, "Dynamic Queue Length Thresholds", 1998).
package final class ResponseMemory {
    /// A response up to this size never waits.
    package static let smallBytes: Int = 4 << 10
    /// Below this part of the limit, responses of any size are accepted, and none is tracked.
    private static let plentyDivisor: Int = 8

    /// While memory is short, the etcd and Consul ports drop clients that read nothing for this long.
    package static let stallTimeout: Instant.TimeAmount = .seconds(5)

    private final class Limit: Sendable { let bytes: Atomic<Int> = Atomic(.max) }

    /// Returns the bytes of the responses that have not reached their ports yet.
    package var heldBytes: () -> Int = { 0 }
    private let sharedLimit: Limit
    /// The responses that other threads are rendering.
    var reservedBytes: Int = 0
    private var hasDenied: Bool = false
    private var meters: [() -> Int] = []
    private var shortageHandlers: [() -> Void] = []
    private var tracked: [(ticket: Ticket, unsentBytes: () -> Int)] = []

    /// Each event loop has an instance.
    init(sharingLimitWith other: ResponseMemory?) { sharedLimit = other?.sharedLimit ?? Limit() }

    package var limit: Int {
        get { sharedLimit.bytes.load(ordering: .relaxed) }
        set { sharedLimit.bytes.store(newValue, ordering: .relaxed) }
    }

    /// Adds a function that returns the unsent bytes of a port.
    package func addMeter(_ meter: @escaping () -> Int) { meters.append(meter) }

    package func onShortage(_ handler: @escaping () -> Void) { shortageHandlers.append(handler) }

    package var portBytes: Int { meters.reduce(0) { $0 + $1() } }
    package var unsentBytes: Int { portBytes + heldBytes() }

    /// Whether a response may have to wait.
    package var isScarce: Bool { unsentBytes > limit / Self.plentyDivisor }

    /// Records that a response has had to wait on another event loop.
    package func recordShortage() { hasDenied = true }

    /// Returns whether a response has had to wait since the last call, and if so, notifies the ports.
    package func takeShortage() -> Bool {
        defer { hasDenied = false }
        if hasDenied { for handler in shortageHandlers { handler() } }
        return hasDenied
    }

    func hasRoom(for flow: Flow, bytes: Int) -> Bool {
        let used: Int = unsentBytes + reservedBytes
        if used <= limit / Self.plentyDivisor || flow.unsentBytes + bytes <= limit - used { return true }
        hasDenied = true
        return false
    }

    func track(_ ticket: Ticket, _ measure: @escaping () -> Int) {
        guard !ticket.isTracked, isScarce else { return }
        ticket.isTracked = true
        ticket.flow?.unsentBytes += measure()
        tracked.append((ticket, measure))
    }

    /// Accounts for what the clients have read.
    func refresh() {
        guard !tracked.isEmpty else { return }
        for response in tracked { response.ticket.flow?.unsentBytes = 0 }
        tracked.removeAll { response in
            let bytes: Int = response.unsentBytes()
            response.ticket.flow?.unsentBytes += bytes
            response.ticket.isTracked = bytes > 0
            return bytes == 0
        }
    }
}

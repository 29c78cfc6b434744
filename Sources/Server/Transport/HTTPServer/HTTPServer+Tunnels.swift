// Connections that carry HTTP/2, or have been upgraded. The server only moves their bytes, and reports
// `.closed` for each of them.

import HTTP
public import Primitives
import Reservations

/// The bytes of one read, and when the last of them arrived in the socket.
public typealias TunnelInput = (connection: ConnectionID, bytes: [UInt8], arrivedAt: Instant)

extension HTTPServer {
    /// Responds to the current request by switching protocols. Returns false if that is not possible.
    public mutating func upgrade(_ id: ConnectionID, to name: String, at now: Instant) -> Bool {
        advance(to: now)
        guard let index = table.index(of: id), table[index].placement == .stays,
            table[index].http.upgrade(to: name, at: tickContext)
        else { return false }
        table[index].awaitsResponse = false
        watch(id)
        touch(index)
        return true
    }

    /// Returns a slot number that no connection will ever get, for a request within a tunnel.
    public mutating func reserveSlot() -> UInt32 { UInt32(table.addSlot()) }

    /// Whether tunnels have received bytes on this thread, or have reports from another.
    public var hasTunnelInput: Bool { !tunnelInput.isEmpty || remote?.tunnelReports.isEmpty == false }

    /// Returns the bytes that open tunnels have received since the last call, in order.
    public mutating func takeTunnelInput() -> [TunnelInput] {
        if !movedInput.waiting.isEmpty || !movedInput.taken.isEmpty { movedInput = ([], movedInput.waiting) }
        guard !tunnelInput.isEmpty else { return [] }
        var input: [TunnelInput] = exchange(&tunnelInput, with: [])
        input.removeAll { table.index(of: $0.connection) == nil }
        return input
    }

    /// Queues bytes for a tunnel's client. The caller must limit ``outputCount(of:)``. With `isLast`, the
    /// connection then closes.
    public mutating func writeTunnel(_ id: ConnectionID, _ bytes: [UInt8], isLast: Bool, at now: Instant) {
        guard let index = table.index(of: id) else { return }
        advance(to: now)
        table[index].http.writeTunnel(bytes, isLast: isLast, at: tickContext)
        touch(index)
    }
}

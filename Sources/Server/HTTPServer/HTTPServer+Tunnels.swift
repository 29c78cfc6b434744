// Connections that carry HTTP/2. The server only moves their bytes, and reports `.closed` for each of them.

import HTTP
public import Primitives

extension HTTPServer {
    /// Returns the bytes that open HTTP/2 connections have received since the last call, in order.
    public mutating func takeTunnelInput() -> [(connection: ConnectionID, bytes: [UInt8])] {
        guard !tunnelInput.isEmpty else { return [] }
        defer { tunnelInput = [] }
        return tunnelInput.filter { table.index(of: $0.connection) != nil }
    }

    /// Queues bytes for an HTTP/2 client. The caller must limit ``outputCount(of:)``. With `isLast`, the
    /// connection then closes.
    public mutating func writeTunnel(_ id: ConnectionID, _ bytes: [UInt8], isLast: Bool, at now: Instant) {
        guard let index = table.index(of: id) else { return }
        advance(to: now)
        table[index].http.writeTunnel(bytes, isLast: isLast, at: tickContext)
        touch(index)
    }
}

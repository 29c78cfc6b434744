import HTTP
import NodeServices
import Primitives
import Reservations

/// Writes a streaming response, and keeps what does not fit while the client reads slowly.
struct StreamWriter {
    /// The bytes that may be queued for the client, in the node and again in the kernel.
    private static let bufferLimit = 64 << 10

    let transport: any ClientTransport
    let handle: RequestHandle
    private var pending: [UInt8] = []
    private var memory: Reservation = Reservation()
    private(set) var hasBegun = false

    init(transport: any ClientTransport, handle: RequestHandle, hasBegun: Bool = false) {
        (self.transport, self.handle, self.hasBegun) = (transport, handle, hasBegun)
    }

    /// Returns false if the client is gone.
    mutating func begin(_ head: Response, length: Int? = nil, isFinite: Bool = false) -> Bool {
        hasBegun = true
        transport.limitUnsent(handle, to: Int32(Self.bufferLimit))
        if !isFinite { transport.expectLife(of: handle, within: .seconds(120)) }
        return transport.beginStream(handle, head, length: length, isFinite: isFinite)
    }

    mutating func write(_ bytes: [UInt8]) {
        pending += bytes
        if !pending.isEmpty, transport.write(handle, pending) { pending = [] }
        let transport: any ClientTransport = self.transport
        memory.hold(pending.count, in: transport.buffers.responses)
    }

    /// Returns whether more may be written. If not, the transport reports when the client has caught up.
    mutating func isReady() -> Bool {
        write([])
        guard !pending.isEmpty || transport.outputCount(of: handle) > Self.bufferLimit else { return true }
        transport.reportDrain(of: handle)
        return false
    }

    func end(_ last: [UInt8]) { transport.endStream(handle, pending + last) }
}

import API
import Admission
import HTTP
import NodeServices
import ReplicaRuntime
import Reservations

/// The memory of one response that this node passes on. Its size is unknown until its head arrives, and a
/// replica sends at most one window before it is asked for more.
struct ForwardedMemory {
    /// A download can have this much in its channel, in its connection's buffer and in the kernel.
    private static let downloadBytes: Int = 256 << 10

    /// The error for a response that has not begun, and for which there is no memory.
    static func problem(for request: Request) -> Problem {
        Problem(
            request.method.isSafe ? .overloaded : .outcomeUnknown,
            "this node has no memory to pass on the replica's response")
    }

    private var download: Reservation = Reservation()

    /// Returns whether the next part of the response may be passed to the client.
    /// A download gets its memory with its `head`, and is never broken off afterwards.
    mutating func admits(
        _ event: RelayCall.Event, to request: Request, on handle: RequestHandle, of owner: FlowKey,
        in service: RelayService
    ) -> Bool {
        guard download.bytes == 0, case .part(let head, let length, let body, let isLast) = event else {
            return true
        }
        let transport: any ClientTransport = service.client.transport
        let pool: BufferPool = transport.buffers.responses
        let isFinite: Bool = length != nil || request.path.elementsEqual("/kv".utf8)
        if head != nil, !isLast, isFinite, request.method.isSafe {
            return download.resize(
                to: min(length ?? .max, Self.downloadBytes), in: pool, for: owner.hashValue)
        }
        // The result of a write can't be asked for again.
        guard request.method.isSafe ? pool.isFull : pool.isOverdrawn else { return true }
        return transport.outputCount(of: handle) + body.count <= BufferPool.smallBytes
    }

    /// Returns whether a download's window may grow by this much.
    mutating func mayGrow(by bytes: Int, in service: RelayService) -> Bool {
        let pool: BufferPool = service.client.transport.buffers.responses
        return download.bytes > 0 && pool.used <= pool.limit / 4
            && download.resize(to: download.bytes + bytes, in: pool)
    }
}

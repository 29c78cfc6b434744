import HTTP
import Primitives
import Transport

/// The response to one ``CommandFrame``. It has one part for each turn that yields results, so that no
/// command waits for a slower one.
package final class FrameReply {
    private let owner: FrameReplies
    private let handle: RequestHandle
    private var missingCount: Int
    private var output: ByteWriter = ByteWriter()
    private var hasBegun: Bool = false

    package init(to handle: RequestHandle, itemCount: Int, in owner: FrameReplies) {
        self.owner = owner
        self.handle = handle
        missingCount = itemCount
    }

    /// Whether the relaying node still waits.
    package var isAwaited: Bool { owner.transport.isWaiting(handle) }

    package func add(_ result: CommandResult, at index: Int) {
        invariant(missingCount > 0, "an item has only one result")
        if output.count == 0 {
            output = ByteWriter(capacity: 32 * missingCount)
            owner.unflushed.append(self)
        }
        missingCount -= 1
        output.varint(UInt64(index))
        result.encode(into: &output)
    }

    fileprivate func flush() {
        let transport: any ClientTransport = owner.transport
        let bytes: [UInt8] = output.take()
        if missingCount == 0 {
            if hasBegun { return transport.endStream(handle, bytes) }
            return transport.respond(to: handle, Response(status: 200, body: bytes))
        }
        if !hasBegun { hasBegun = transport.beginStream(handle, Response(status: 200), isFinite: true) }
        if !hasBegun || !transport.write(handle, bytes) { transport.close(handle) }
    }
}

/// The replies of one event loop that have new results.
package final class FrameReplies {
    fileprivate let transport: any ClientTransport
    fileprivate var unflushed: [FrameReply] = []

    package init(transport: any ClientTransport) { self.transport = transport }

    package var hasOutput: Bool { !unflushed.isEmpty }

    package func flush() { if hasOutput { for reply in unflushed.takeBatch() { reply.flush() } } }
}

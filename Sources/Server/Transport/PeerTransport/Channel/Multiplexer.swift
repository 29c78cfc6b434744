package import Primitives

/// A part of a channel's byte stream: a 4-byte length, a kind, an 8-byte stream number and the payload.
package struct Frame {
    package enum Kind: UInt8 {
        /// Sets the ``RequestTemplate`` whose key is in place of the stream number.
        case template = 1
        /// Begins a request or a response: a length-prefixed head, and the start of the body.
        case head
        case data
        /// Allows this many more bytes of a response.
        case credit
        /// Ends a stream in both directions.
        case reset
        /// The same, because the client of a relayed request has disconnected.
        case clientClosed
        /// The server is about to exit, so a further request might get no response.
        case goAway
    }

    /// Empty data on this stream shows that a large request is arriving. No call has this number.
    package static let receiptStream: UInt64 = 0

    fileprivate static let headerBytes: Int = 13
    fileprivate static let lastFlag: UInt8 = 0x80
    fileprivate static let maxPayloadBytes: Int = 1 << 20

    package let kind: Kind
    /// Whether the frame ends a body.
    package let isLast: Bool
    package let stream: UInt64
    package let payload: ArraySlice<UInt8>
}

/// The body of a request or response, as far as it has not been framed.
package final class OutgoingStream {
    package let number: UInt64
    /// When the body last had to begin waiting, or a part of it was framed.
    package fileprivate(set) var progressAt: Instant = .zero
    fileprivate var unsent: ArraySlice<UInt8> = []
    /// The memory of ``unsent``, which keeps its framed part.
    fileprivate var retainedBytes: Int = 0
    fileprivate var credit: Int
    fileprivate var isComplete: Bool = false
    fileprivate var isQueued: Bool = false

    package init(number: UInt64, credit: Int = .max) {
        self.number = number
        self.credit = credit
    }

    package var unsentBytes: Int { unsent.count }
}

/// One end of a channel, without its socket. Small messages are framed at once and in order. Large ones take
/// turns, so that none delays the others.
package final class Multiplexer {
    /// The output that is framed ahead of the socket.
    package static let batchBytes: Int = 128 << 10
    private static let smallBytes: Int = 1 << 10
    private static let sliceBytes: Int = 32 << 10

    private var output: ByteWriter = ByteWriter()
    private var queue: ArraySlice<OutgoingStream> = []
    private var partialFrame: [UInt8] = []
    private var retainedBytes: Int = 0

    package init() {}

    package var hasOutput: Bool { output.count > 0 || !queue.isEmpty }
    package var hasPartialFrame: Bool { !partialFrame.isEmpty }
    package var framedBytes: Int { output.count }
    package var bufferedBytes: Int { output.count + retainedBytes }

    // MARK: Sending

    package func send(_ kind: Frame.Kind, on stream: UInt64, _ payload: [UInt8] = []) {
        beginFrame(kind, isLast: false, on: stream, count: payload.count)
        output.raw(payload)
    }

    /// Sends the next part of a message. The first one has a head.
    package func write(
        head: [UInt8]? = nil, _ body: [UInt8], isLast: Bool, to stream: OutgoingStream, at now: Instant
    ) {
        let fits: Bool = fits(body.count, in: stream)
        stream.isComplete = isLast
        if let head {
            let count: Int = MemoryLayout<UInt32>.size + head.count + (fits ? body.count : 0)
            beginFrame(.head, isLast: isLast && fits, on: stream.number, count: count)
            output.fixed(UInt32(head.count))
            output.raw(head)
        } else if fits {
            beginFrame(.data, isLast: isLast, on: stream.number, count: body.count)
        }
        if fits {
            stream.credit -= body.count
            return output.raw(body)
        }
        if stream.unsent.isEmpty {
            stream.unsent = body[...]
            stream.progressAt = now
        } else {
            stream.unsent += body
        }
        retainedBytes += stream.unsent.count - exchange(&stream.retainedBytes, with: stream.unsent.count)
        enqueue(stream)
    }

    /// Returns whether a part of this size would be framed at once.
    package func fits(_ count: Int, in stream: OutgoingStream) -> Bool {
        stream.unsent.isEmpty && count <= stream.credit
            && (count <= Self.smallBytes || output.count + count <= Self.batchBytes)
    }

    package func addCredit(_ count: Int, to stream: OutgoingStream) {
        stream.credit += min(count, .max - stream.credit)
        enqueue(stream)
    }

    /// Drops the part of a body that has not been framed.
    package func discard(_ stream: OutgoingStream) {
        stream.unsent = []
        retainedBytes -= exchange(&stream.retainedBytes, with: 0)
    }

    /// Removes and returns the next frames. `onDrained` gets the streams that no longer have to wait.
    package func takeOutput(at now: Instant, onDrained: (UInt64) -> Void = { _ in }) -> [UInt8] {
        while let stream = queue.popFirst() {
            stream.isQueued = false
            let count: Int = min(stream.unsent.count, stream.credit, Self.sliceBytes)
            guard count > 0 else { continue }
            let isDrained: Bool = count == stream.unsent.count
            beginFrame(.data, isLast: isDrained && stream.isComplete, on: stream.number, count: count)
            output.raw(stream.unsent.prefix(count))
            stream.unsent = stream.unsent.dropFirst(count)
            stream.credit -= count
            stream.progressAt = now
            enqueue(stream)
            if isDrained {
                discard(stream)
                onDrained(stream.number)
            }
            if output.count >= Self.batchBytes { break }
        }
        return output.take()
    }

    private func enqueue(_ stream: OutgoingStream) {
        guard !stream.isQueued, !stream.unsent.isEmpty, stream.credit > 0 else { return }
        stream.isQueued = true
        queue.append(stream)
    }

    private func beginFrame(_ kind: Frame.Kind, isLast: Bool, on stream: UInt64, count: Int) {
        if output.count == 0 { output = ByteWriter(capacity: Self.smallBytes / 2 + count) }
        output.write(atMost: Frame.headerBytes) {
            $0.fixed(UInt32(count))
            $0.byte(kind.rawValue | (isLast ? Frame.lastFlag : 0))
            $0.fixed(stream)
        }
    }

    // MARK: Receiving

    /// Passes each frame that is now complete to `body`. After an error, the channel must be closed.
    package func receive(_ bytes: [UInt8], _ body: (Frame) throws(ByteReaderError) -> Void)
        throws(ByteReaderError)
    {
        var input: [UInt8] = exchange(&partialFrame, with: [])
        if input.isEmpty { input = bytes } else { input += bytes }
        var reader: ByteReader = ByteReader(input)
        var start: Int = 0
        while input.count - start >= Frame.headerBytes {
            let count: Int = Int(try reader.fixed(UInt32.self))
            let flags: UInt8 = try reader.byte()
            guard count <= Frame.maxPayloadBytes, let kind = Frame.Kind(rawValue: flags & ~Frame.lastFlag)
            else {
                throw .malformed
            }
            guard start + Frame.headerBytes + count <= input.count else { break }
            start += Frame.headerBytes + count
            try body(
                Frame(
                    kind: kind, isLast: flags & Frame.lastFlag != 0, stream: try reader.fixed(UInt64.self),
                    payload: try reader.raw(count)))
        }
        if start < input.count { partialFrame = start == 0 ? input : Array(input[start...]) }
    }
}

extension Frame {
    /// Splits the payload of a ``Kind/head`` frame.
    package func splitHead() throws(ByteReaderError) -> (head: ByteReader, body: ArraySlice<UInt8>) {
        var reader: ByteReader = ByteReader(payload)
        let head: ArraySlice<UInt8> = try reader.raw(Int(try reader.fixed(UInt32.self)))
        return (ByteReader(head), reader.rest)
    }
}

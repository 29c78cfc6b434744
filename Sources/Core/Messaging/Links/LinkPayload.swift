// The binary encoding of a link's payload. The layout is described in this module's documentation.

internal import Primitives

/// The header that precedes the messages in a payload.
struct LinkHeader: Equatable {
    private static let version: UInt8 = 1
    private static let ackRequestFlag: UInt8 = 0x80
    /// The exclusive upper bound on sequence numbers, which prevents arithmetic overflow.
    private static let bound: UInt64 = 1 << 62
    /// The size of a header with a full bitmap.
    static let maxBytes = 1 + 8 + 8 + 9 + 9 + 1 + ReceiveWindow.window / 8

    /// Whether the sender requests an acknowledgement even though the payload has no messages.
    var requestsAck: Bool
    /// The incarnation numbers of the sender (`source`) and the receiver (`target`). `target` is 0 if the
    /// sender does not know it.
    var source, target: UInt64
    /// The sender will never retransmit a message with a sequence number below this one, so the receiver can
    /// stop waiting for such messages.
    var floor: UInt64
    /// The cumulative acknowledgement: the sender has received or skipped all sequence numbers below this
    /// one.
    var next: UInt64
    /// The selective acknowledgements. Bit n, least significant first, is set if the sender has received
    /// `next + n`.
    var bitmap: ArraySlice<UInt8>

    init(from reader: inout ByteReader) throws(ByteReaderError) {
        let first = try reader.byte()
        guard first & ~Self.ackRequestFlag == Self.version else { throw .malformed }
        requestsAck = first & Self.ackRequestFlag != 0
        source = try reader.fixed()
        target = try reader.fixed()
        floor = try reader.varint()
        next = try reader.varint()
        bitmap = try reader.raw(Int(try reader.byte()))
        guard source > 0, (1..<Self.bound).contains(floor), (1..<Self.bound).contains(next),
            bitmap.count <= ReceiveWindow.window / 8
        else { throw .malformed }
    }

    static func write(
        requestsAck: Bool, source: UInt64, target: UInt64, floor: UInt64, _ receiveWindow: ReceiveWindow,
        to writer: inout ByteWriter
    ) {
        writer.byte(requestsAck ? version | ackRequestFlag : version)
        writer.fixed(source)
        writer.fixed(target)
        writer.varint(floor)
        writer.varint(receiveWindow.next)
        receiveWindow.writeBitmap(to: &writer)
    }
}

/// One message in a datagram.
struct LinkFrame: Equatable {
    /// The sequence number. It is 0 for fair-loss messages, which have none.
    var number: UInt64
    var message: LinkMessage

    init(from reader: inout ByteReader, floor: UInt64) throws(ByteReaderError) {
        guard let guarantee = DeliveryGuarantee(rawValue: try reader.byte()) else { throw .malformed }
        let kind = try reader.byte()
        switch guarantee {
        case .fairLoss: number = 0
        case .stubborn: number = try reader.varint()
        case .perfect, .fifo:
            let above = try reader.varint()
            guard above < UInt64(ReceiveWindow.window) else { throw .malformed }
            number = floor + above
        }
        let bytes = try reader.sized()
        guard bytes.count <= Link.maxMessageBytes else { throw .malformed }
        message = LinkMessage(guarantee: guarantee, kind: kind, bytes: bytes)
    }

    static func write(
        _ guarantee: DeliveryGuarantee, kind: UInt8, offset: UInt64, _ bytes: [UInt8],
        to writer: inout ByteWriter
    ) {
        writer.byte(guarantee.rawValue)
        writer.byte(kind)
        if guarantee != .fairLoss { writer.varint(offset) }
        writer.sized(bytes)
    }

    /// Returns the maximum size of a frame with `count` bytes of content.
    static func maxBytes(_ count: Int) -> Int { 2 + 10 + 2 + count }
}

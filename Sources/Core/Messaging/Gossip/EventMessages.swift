// The binary encoding of event messages. The layout is described in this module's documentation.

internal import Primitives

/// A fragment of an event's body, together with all of the event's metadata.
struct EventFragment: Equatable, Sendable {
    var id: EventID
    var topic: String
    var ttl, age: Instant.TimeAmount
    var hops: Int
    /// The length of the whole body, in bytes.
    var length: Int
    var part: Int
    var bytes: ArraySlice<UInt8>

    /// Returns the number of fragments in a body of this length.
    static func count(of length: Int) -> Int {
        max(1, (length + EventOptions.fragmentSize - 1) / EventOptions.fragmentSize)
    }
}

/// An anti-entropy summary of the events that a node has seen in the streams `first...last`; a stream is the
/// events of one publishing process. If a stream in that range is not listed, the node has seen none of its
/// events. A second entry for a stream names its last event, which the node knows of but has not seen.
struct EventDigest: Equatable, Sendable {
    var wantsReply: Bool
    var first, last: EventStream
    var streams: [(stream: EventStream, seen: SeenCounters)]

    static func == (a: EventDigest, b: EventDigest) -> Bool {
        a.wantsReply == b.wantsReply && a.first == b.first && a.last == b.last
            && a.streams.elementsEqual(b.streams) { $0.stream == $1.stream && $0.seen == $1.seen }
    }
}

/// A node's report to an event's origin that it has received the event.
struct EventReceipt: Equatable, Sendable {
    var process, counter: UInt64
    var hops: Int
    var age: Instant.TimeAmount
}

enum EventMessage: Equatable, Sendable {
    case part(EventFragment)
    case digest(EventDigest)
    /// Reports to the origin that the sender has received these events.
    case receipts([EventReceipt])
    /// Acknowledges receipts.
    case noted([EventReceipt])

    /// The maximum number of receipts in one message.
    static let maxReceipts = 32

    func encode() -> [UInt8] {
        var writer = ByteWriter(capacity: 64)
        switch self {
        case .part(let part):
            writer.byte(EventMessageKind.part.rawValue)
            writer.stream(part.id.stream)
            writer.varint(part.id.counter)
            writer.varint(UInt64(part.hops))
            writer.varint(UInt64(part.ttl.milliseconds))
            writer.varint(UInt64(part.age.milliseconds))
            writer.string(part.topic)
            writer.varint(UInt64(part.length))
            writer.byte(UInt8(part.part))
            writer.raw(part.bytes)
        case .digest(let digest):
            writer.byte(EventMessageKind.digest.rawValue)
            writer.bool(digest.wantsReply)
            writer.stream(digest.first)
            writer.stream(digest.last)
            for (stream, seen) in digest.streams {
                writer.stream(stream)
                seen.encode(into: &writer)
            }
        case .receipts(let receipts): writer.receipts(receipts, kind: .receipts)
        case .noted(let receipts): writer.receipts(receipts, kind: .noted)
        }
        return writer.take()
    }

    init(_ payload: ArraySlice<UInt8>) throws(ByteReaderError) {
        guard payload.count <= MembershipOptions.maxPayloadBytes else { throw .malformed }
        var reader = ByteReader(payload)
        switch EventMessageKind(rawValue: try reader.byte()) {
        case .part: self = .part(try EventFragment(from: &reader))
        case .digest:
            var digest = EventDigest(
                wantsReply: try reader.bool(), first: try EventStream(from: &reader),
                last: try EventStream(from: &reader), streams: [])
            while !reader.isAtEnd {
                digest.streams.append((try EventStream(from: &reader), try SeenCounters(from: &reader)))
            }
            self = .digest(digest)
        case .receipts: self = .receipts(try Self.receipts(&reader))
        case .noted: self = .noted(try Self.receipts(&reader))
        case nil: throw .malformed
        }
        try reader.expectEnd()
    }

    private static func receipts(_ reader: inout ByteReader) throws(ByteReaderError) -> [EventReceipt] {
        let count = try reader.count()
        guard count <= maxReceipts else { throw .malformed }
        var receipts: [EventReceipt] = []
        for _ in 0..<count {
            receipts.append(
                EventReceipt(
                    process: try reader.varint(), counter: try reader.varint(), hops: try reader.hops(),
                    age: try reader.span(limit: EventOptions.maxTTL)))
        }
        return receipts
    }
}

extension EventFragment {
    init(from reader: inout ByteReader) throws(ByteReaderError) {
        let stream = try EventStream(from: &reader)
        id = EventID(origin: stream.origin, process: stream.process, counter: try reader.varint())
        hops = try reader.hops()
        ttl = try reader.span(limit: EventOptions.maxTTL)
        age = try reader.span(limit: EventOptions.maxTTL)
        topic = try reader.string()
        length = try reader.count()
        part = Int(try reader.byte())
        guard id.counter > 0, id.counter < .max, length <= EventOptions.maxBodyBytes, !topic.isEmpty,
            topic.utf8.count <= EventOptions.maxTopicBytes, part < Self.count(of: length)
        else { throw .malformed }
        let start = part * EventOptions.fragmentSize
        bytes = try reader.raw(min(EventOptions.fragmentSize, length - start))
    }
}

extension EventStream {
    init(from reader: inout ByteReader) throws(ByteReaderError) {
        origin = try reader.counter()
        process = try reader.varint()
    }
}

extension ByteWriter {
    fileprivate mutating func stream(_ stream: EventStream) {
        counter(stream.origin)
        varint(stream.process)
    }

    fileprivate mutating func receipts(_ receipts: [EventReceipt], kind: EventMessageKind) {
        byte(kind.rawValue)
        varint(UInt64(receipts.count))
        for receipt in receipts {
            varint(receipt.process)
            varint(receipt.counter)
            varint(UInt64(receipt.hops))
            varint(UInt64(receipt.age.milliseconds))
        }
    }
}

extension ByteReader {
    /// Reads a hop count, and rejects implausibly large values.
    fileprivate mutating func hops() throws(ByteReaderError) -> Int {
        let hops = try count()
        guard hops <= 1_000_000 else { throw .malformed }
        return hops
    }

    fileprivate mutating func span(limit: Instant.TimeAmount) throws(ByteReaderError) -> Instant.TimeAmount {
        let milliseconds = try count()
        guard milliseconds <= limit.milliseconds else { throw .malformed }
        return .milliseconds(milliseconds)
    }
}

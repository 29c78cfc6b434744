package import Primitives

/// Messages in log order, which readers follow with cursors. It is stored in the row of its owner.
///
/// Offsets come from the counter of fencing tokens. They are not consecutive, but never repeat, not even in a
/// restored or rebuilt cluster, or in a later sequence of the same name. So an old cursor skips no message.
package struct MessageSequence: FieldCodable, Equatable {
    /// Begins the keys of the sequence's rows, and is below the offsets of all messages sent to it.
    var id: UInt64 = 0
    /// The offset of the last message that retention has removed, or else `id`.
    package var floor: UInt64 = 0
    /// The offset of the newest message, or else `id`.
    package var last: UInt64 = 0
    package var count: Int = 0
    package var bytes: Int = 0
    /// The number of messages that retention has removed.
    package var dropped: Int = 0
    /// Age is counted in ticks of a timer, as in queues, because log time can jump.
    var tick: UInt64 = 0
    /// Messages count as no older than this tick, at which the retention period has changed.
    var firstTick: UInt64 = 0
    var tickTimer: UInt64 = 0
    /// Continues a removal that was too long for one command.
    var dropTimer: UInt64 = 0
    /// The kind of the messages' rows. It follows from the owner, and is not stored.
    private var kind: RowKind = .sequenceMessage

    package init() {}

    init(of kind: RowKind) { self.kind = kind }

    mutating func begin(at id: UInt64) { (self.id, floor, last) = (id, id, id) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&id)
        try f.hidden(&floor)
        try f.hidden(&last)
        try f.hidden(&count)
        try f.hidden(&bytes)
        try f.hidden(&dropped)
        try f.hidden(&tick)
        try f.hidden(&firstTick)
        try f.hidden(&tickTimer)
        try f.hidden(&dropTimer)
    }

    /// Whether a reader at `offset` has missed a message, or has followed an earlier sequence.
    package func hasGap(after offset: UInt64) -> Bool { offset < floor && (offset > 0 || dropped > 0) }

    var prefix: RowKey { RowKey(kind, id) }

    func row(at offset: UInt64) -> RowKey { prefix.followed(by: offset) }

    func replyRow(at offset: UInt64) -> RowKey { RowKey(.reply, id).followed(by: offset) }

    func cursorRow(_ reader: String) -> RowKey { RowKey(bytes: RowKey(.cursor, id).bytes + reader.utf8) }
}

/// How long a sequence keeps its messages, whether or not they were read.
package struct Retention: FieldCodable, Equatable {
    package static let durations: ClosedRange<Int64> = 1_000...Limits.queueMilliseconds
    package static let sizes: ClosedRange<Int64> = (1 << 10)...(512 << 20)

    package var milliseconds: Int64 = 7 * 86_400_000
    package var maxBytes: Int = 64 << 20
    /// Not stored, because topics have no such limit.
    var maxCount: Int = .max

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("retention_ms", &milliseconds, .duration(Self.durations))
        try f("max_bytes", &maxBytes, .number(Self.sizes))
    }

    func isExceeded(by sequence: MessageSequence) -> Bool {
        sequence.bytes > maxBytes || sequence.count > maxCount
    }
}

/// A message in a sequence.
package struct SequenceMessage: FieldCodable, Equatable {
    /// What a message or a reply costs besides its body: its row, key and fields.
    static let overhead: Int = 128

    /// It is stored in the row's key.
    package var offset: UInt64 = 0
    package var time: WallTime = WallTime(milliseconds: 0)
    var tick: UInt64 = 0
    /// Whether the sender expects a reply.
    package var isRequest: Bool = false
    /// Nil in a topic.
    package var envelope: MessageEnvelope?
    package var traceparent: String?
    package var body: [UInt8] = []

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&time)
        try f.hidden(&tick)
        try f.hidden(&isRequest, extendedBy: &envelope, unless: nil)
        try f.hidden(&traceparent)
        try f.hidden(&body)
    }

    var size: Int { body.count + (traceparent?.utf8.count ?? 0) + (envelope?.size ?? 0) + Self.overhead }
}

/// The durable position of a reader.
package struct SequenceCursor: FieldCodable, Equatable {
    package var name: String = ""
    /// The reader has acknowledged all messages up to this offset.
    package var offset: UInt64 = 0
    /// Changes when the cursor is created, or is moved other than by an acknowledgement.
    var placement: UInt64 = 0

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("name", &name)
        try f("offset", &offset)
        try f.hidden(&placement)
    }
}

/// What a reader gets next.
package struct SequencePage: Equatable, Sendable {
    /// Set if messages up to this offset were removed before the reader got them.
    package var gap: UInt64?
    package var messages: [SequenceMessage] = []
    package var hasMore: Bool = false

    /// The number of items, of which a gap is the first.
    package var count: Int { messages.count + (gap == nil ? 0 : 1) }
    package var lastOffset: UInt64? { messages.last?.offset ?? gap }
}

extension RowKey {
    /// Not a real row. It is reported as changed when the request with this offset gets its reply.
    package static func reply(to offset: UInt64) -> RowKey { RowKey(.reply, offset) }
}

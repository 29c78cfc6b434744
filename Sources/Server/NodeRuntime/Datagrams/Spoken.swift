// The wire format of messages between inboxes.
import API
import Clocks
import Links
import Primitives
import Replication
import Store

/// A message with its send timestamps. Encoding: the ID; the clocks; as length-prefixed strings the sender,
/// the recipient (empty for a broadcast), the channel, the trace and the trace state (empty if none); the
/// snapshots that precede it; the body.
struct Spoken {
    /// The maximum size of a message that must fit in one fragment, excluding its snapshot IDs.
    static let longestSingle = Parcel.longestSingle - CutID.most * CutID.longest

    var note: Note
    var stamp: Stamp
    /// The snapshots for which the sender had recorded its state.
    var cuts: [CutID] = []

    init(_ note: Note, _ stamp: Stamp, after cuts: [CutID] = []) {
        self.note = note
        self.stamp = stamp
        self.cuts = cuts
    }

    func encoded() -> [UInt8] {
        var writer = ByteWriter(capacity: note.body.count + 128)
        writer.fixed(note.id.high)
        writer.fixed(note.id.low)
        stamp.encode(into: &writer)
        writer.string(note.sender)
        writer.string(note.recipient)
        writer.string(note.channel)
        writer.string(note.trace?.traceparent ?? "")
        writer.string(note.trace?.state ?? "")
        CutID.write(cuts, to: &writer)
        writer.raw(note.body)
        return writer.take()
    }

    /// Encodes the message, omitting the vector clock (the least essential part) if it would exceed
    /// `maxBytes`.
    func encoded(within most: Int) -> [UInt8] {
        let bytes = encoded()
        guard bytes.count > most, stamp.vector != nil else { return bytes }
        var shorter = self
        shorter.stamp.vector = nil
        return shorter.encoded()
    }

    init?(_ bytes: [UInt8]) {
        var reader = ByteReader(bytes)
        do throws(ByteReaderError) {
            let id = RequestID(high: try reader.fixed(), low: try reader.fixed())
            stamp = try Stamp(from: &reader)
            let (sender, recipient, channel) = (try reader.string(), try reader.string(), try reader.string())
            let (trace, state) = (try reader.string(), try reader.string())
            cuts = try CutID.read(from: &reader)
            note = Note(
                sender: sender, recipient: recipient, channel: channel, id: id, body: Array(reader.rest),
                trace: TraceContext(traceparent: Array(trace.utf8)[...], state: state))
        } catch {
            return nil
        }
    }
}

/// The metadata that a node adds to a logged message for its recipients' home nodes: the send timestamps,
/// then the global snapshot marker, in binary form. It may be empty.
struct LoggedContext {
    var stamp = Stamp()
    var letter = CutLetter(node: .zero, process: 0, cuts: [])

    init(_ stamp: Stamp, _ letter: CutLetter) { (self.stamp, self.letter) = (stamp, letter) }

    init(_ bytes: [UInt8]) {
        var reader = ByteReader(bytes)
        guard let stamp = try? Stamp(from: &reader), let letter = try? CutLetter(from: &reader) else {
            return
        }
        (self.stamp, self.letter) = (stamp, letter)
    }

    /// Omits the vector clock if the result would be too long.
    func encoded() -> [UInt8] {
        var writer = ByteWriter(capacity: 64)
        stamp.encode(into: &writer)
        letter.encode(into: &writer)
        guard writer.count > Limits.messageContextBytes, stamp.vector != nil else { return writer.take() }
        var shorter = self
        shorter.stamp.vector = nil
        return shorter.encoded()
    }
}

extension Spoken {
    /// Converts a logged message for sending to other nodes.
    init(_ message: LoggedMessage, to inbox: String) {
        let context = LoggedContext(message.context)
        let note = Note(
            sender: message.sender, recipient: inbox, channel: message.channel, id: message.id,
            body: message.body)
        self.init(note, context.stamp, after: context.letter.cuts)
    }
}

extension NodeStatus.InboxItem {
    /// Creates an item for a message that was received or sent at `time`.
    init(_ words: Spoken, at time: WallTime, order: UInt64? = nil) {
        self.init(
            id: words.note.id.description, from: words.note.sender, channel: words.note.channel,
            body: words.note.body, time: time, trace: words.note.trace, stamp: words.stamp, order: order)
    }
}

extension Stamp {
    /// Writes the hybrid time, the Lamport time, and the vector clock's counts by name. Zero or no counts
    /// mean that a clock is absent.
    func encode(into writer: inout ByteWriter) {
        (hybrid ?? HybridTime(WallTime(milliseconds: 0))).encode(into: &writer)
        writer.varint(lamport ?? 0)
        let counts = vector?.counts ?? [:]
        writer.varint(UInt64(counts.count))
        for (name, count) in counts.sorted(by: { $0.key < $1.key }) {
            writer.string(name)
            writer.varint(count)
        }
    }

    /// Reads what ``encode(into:)`` wrote.
    init(from reader: inout ByteReader) throws(ByteReaderError) {
        let hybrid = try HybridTime(from: &reader)
        // The time is displayed, and only the years 1970 to 9999 can be formatted.
        guard 0..<253_402_300_800_000 ~= hybrid.wall.milliseconds else { throw .malformed }
        let lamport = try reader.varint()
        self.init(
            lamport: lamport == 0 ? nil : lamport, hybrid: hybrid.wall.milliseconds == 0 ? nil : hybrid)
        let count = try reader.count()
        guard count <= VectorTime.most else { throw .malformed }
        var counts: [String: UInt64] = [:]
        for _ in 0..<count { counts[try reader.string()] = try reader.varint() }
        if count > 0 { vector = VectorTime(counts) }
    }
}

extension Roster {
    /// Returns the timestamps to send to peers. The vector clock keeps only the entries of nodes, not those
    /// of clients.
    func told(_ stamp: Stamp) -> Stamp {
        var told = stamp
        told.vector = stamp.vector.flatMap { vector in
            VectorTime(vector.counts.filter { member(named: $0.key) != nil })
        }
        return told
    }
}

// The link layer's part in global snapshots, and the encoding of a node's contribution.
import API
import Clocks
import Links
import Primitives
import Replication
import Store

// Not an extension of the node loop, because each function that borrows the loop takes seconds to compile.
extension LinkLayer {
    /// Starts a global snapshot. Returns nil if this node already has one in progress, or too many others are
    /// in progress.
    func beginCut(without absent: Set<NodeID>, at now: Instant) -> CutID? {
        progress { $0.begin(without: absent, at: now, into: &$1) }
    }

    /// Ends a snapshot and returns its result.
    @discardableResult func endCut(_ id: CutID, at now: Instant) -> CutRecord? {
        progress { $0.end(id, at: now, into: &$1) }
    }

    /// Handles a peer's snapshot message.
    func hear(cut bytes: [UInt8], from peer: NodeID, at now: Instant) {
        progress { $0.receive(bytes[...], from: peer, at: now, into: &$1) }
    }

    /// Records the first or a new process of a peer.
    func meet(_ process: UInt64, of peer: NodeID) { progress { $0.meet(process, of: peer, into: &$1) } }

    /// Called before a received message enters an inbox. It may be the first to announce a snapshot, or may
    /// have been in flight during one.
    func noteForCuts(_ words: Spoken, to inbox: String, from peer: NodeID, at now: Instant) {
        guard !cuts.isIdle || !words.cuts.isEmpty else { return }
        let piece = CutItem.message(words, to: inbox, isInInbox: false).encoded()
        progress { $0.arrive(from: peer, after: words.cuts, piece: piece, at: now, into: &$1) }
    }

    /// Records this node's state, as of the applied log index `index`.
    func record(_ id: CutID, _ state: [[UInt8]]?, at index: LogIndex) {
        progress { $0.record(id, state, at: index.rawValue, into: &$1) }
    }

    /// Called before a logged message is delivered, because it may be the first to announce a snapshot.
    func take(_ letter: CutLetter, at now: Instant) { progress { $0.take(letter, at: now, into: &$1) } }

    /// Records newly applied logged messages for a local inbox.
    func noteForCuts(_ messages: [LoggedMessage], to inbox: String) {
        for message in messages {
            let piece = CutItem.logged(message.number, Spoken(message, to: inbox), to: inbox).encoded()
            progress { $0.learn(LoggedContext(message.context).letter, piece: piece, into: &$1) }
        }
    }

    /// Records that this node has applied the log up to `index`.
    func reach(_ index: LogIndex) { progress { $0.reach(index.rawValue, into: &$1) } }

    private func progress<Result>(_ body: (inout Cuts, inout [Cuts.Effect]) -> Result) -> Result {
        var effects: [Cuts.Effect] = []
        let result = body(&cuts, &effects)
        for effect in effects {
            switch effect {
            case .record(let id): unrecorded.append(id)
            case .send(let peer, let bytes, let expires): tell(bytes, to: peer, until: expires)
            case .complete: hasCompleteCut = true
            }
        }
        return result
    }
}

extension GlobalSnapshot {
    /// Assembles a snapshot from the nodes' contributions.
    init(_ record: CutRecord, _ roster: Roster, _ participants: [Participant], at wall: WallTime) {
        self.init(id: record.id)
        // A node that learns of a logged message while recording may report it twice.
        var numbers: Set<UInt64> = []
        for part in record.parts {
            let home = roster.name(of: part.node)
            for item in part.pieces.flatMap(CutItem.all(in:)) {
                switch item {
                case .process(let name, let state):
                    processes.append(Process(name: name, home: home, state: state))
                case .message(let words, let inbox, let isInInbox):
                    messages.append(Message(to: inbox, isInInbox: isInInbox, item: .init(words, at: wall)))
                case .logged(let number, let words, let inbox):
                    guard numbers.insert(number).inserted else { continue }
                    let item = NodeStatus.InboxItem(words, at: wall, order: number)
                    messages.append(Message(to: inbox, isInInbox: true, item: item))
                }
            }
        }
        for (node, reason) in record.missing.sorted(by: { $0.key < $1.key }) {
            let home = roster.name(of: node)
            missing.append(Gap(name: home, home: home, reason: reason))
            for participant in participants where participant.home == home {
                missing.append(Gap(name: participant.name, home: home, reason: reason))
            }
        }
        open = record.open.map { (roster.name(of: $0.from), roster.name(of: $0.to)) }
    }
}

/// One item of a node's contribution to a snapshot. Encoding: the kind, the length-prefixed participant name,
/// then the length-prefixed state and its clocks, or the length-prefixed message. A logged message is
/// preceded by its number.
enum CutItem {
    /// The published state of a participant or of the node.
    case process(String, ParticipantState?)
    /// A message that is either in its inbox or still in flight.
    case message(Spoken, to: String, isInInbox: Bool)
    /// A message stored in the replicated state, with its number.
    case logged(UInt64, Spoken, to: String)

    private enum Kind: UInt8 { case silent = 0, process, waiting, underWay, logged }

    func encoded() -> [UInt8] {
        var writer = ByteWriter()
        switch self {
        case .process(let name, nil):
            writer.byte(Kind.silent.rawValue)
            writer.string(name)
        case .process(let name, let state?):
            writer.byte(Kind.process.rawValue)
            writer.string(name)
            writer.sized(state.json)
            writer.fixed(state.time.milliseconds)
            state.stamp.encode(into: &writer)
        case .message(let words, let inbox, let isInInbox):
            writer.byte((isInInbox ? Kind.waiting : .underWay).rawValue)
            writer.string(inbox)
            writer.sized(words.encoded())
        case .logged(let number, let words, let inbox):
            writer.byte(Kind.logged.rawValue)
            writer.string(inbox)
            writer.varint(number)
            writer.sized(words.encoded())
        }
        return writer.take()
    }

    /// Decodes the items of a chunk, stopping at the first malformed one.
    static func all(in piece: [UInt8]) -> [CutItem] {
        var reader = ByteReader(piece)
        var items: [CutItem] = []
        while !reader.isAtEnd, let item = try? CutItem(from: &reader) { items.append(item) }
        return items
    }

    private init(from reader: inout ByteReader) throws(ByteReaderError) {
        guard let kind = Kind(rawValue: try reader.byte()) else { throw .malformed }
        let name = try reader.string()
        switch kind {
        case .silent: self = .process(name, nil)
        case .process:
            let json = Array(try reader.sized())
            let time = WallTime(milliseconds: try reader.fixed())
            self = .process(name, ParticipantState(json: json, time: time, stamp: try Stamp(from: &reader)))
        case .waiting, .underWay:
            guard let words = Spoken(Array(try reader.sized())) else { throw .malformed }
            self = .message(words, to: name, isInInbox: kind == .waiting)
        case .logged:
            let number = try reader.varint()
            guard let words = Spoken(Array(try reader.sized())) else { throw .malformed }
            self = .logged(number, words, to: name)
        }
    }
}

/// Packs items into chunks of about 32 KiB.
struct CutPieces {
    private let most: Int
    private var count = 0
    private var pieces: [[UInt8]] = []
    private var last: [UInt8] = []

    init(most: Int) { self.most = most }

    /// Whether the size limit is exceeded.
    var isFull: Bool { count > most }

    mutating func add(_ item: CutItem) {
        guard !isFull else { return }
        let bytes = item.encoded()
        count += bytes.count
        last += bytes
        guard last.count >= 32 << 10 else { return }
        pieces.append(last)
        last = []
    }

    /// Adds the messages waiting in an inbox.
    mutating func add(_ inbox: Inbox, _ logged: [LoggedMessage], _ name: String) {
        for message in inbox.messages where !isFull {
            add(.message(Spoken(message.note, message.stamp), to: name, isInInbox: true))
        }
        for message in logged where !isFull {
            add(.logged(message.number, Spoken(message, to: name), to: name))
        }
    }

    /// Returns all chunks, or nil if they exceed the size limit.
    func take() -> [[UInt8]]? {
        guard !isFull else { return nil }
        return last.isEmpty ? pieces : pieces + [last]
    }
}

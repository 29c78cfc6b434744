// What links have to do with global snapshots, and what a node tells of one.
import API
import Clocks
import Links
import Primitives
import Replication
import Store

// Not on the loop: each function that borrows it takes the compiler seconds.
extension LinkLayer {
    /// Begins a snapshot; nil if one that this node began is under way, or too many others are.
    func beginCut(without absent: Set<NodeID>, at now: Instant) -> CutID? {
        progress { $0.begin(without: absent, at: now, into: &$1) }
    }

    /// Ends one, and answers what came of it.
    @discardableResult func endCut(_ id: CutID, at now: Instant) -> CutRecord? {
        progress { $0.end(id, at: now, into: &$1) }
    }

    /// Takes what a peer tells of a snapshot.
    func hear(cut bytes: [UInt8], from peer: NodeID, at now: Instant) {
        progress { $0.receive(bytes[...], from: peer, at: now, into: &$1) }
    }

    /// Another process of a peer's has answered, or the first one.
    func meet(_ process: UInt64, of peer: NodeID) { progress { $0.meet(process, of: peer, into: &$1) } }

    /// A message for an inbox came, and is about to be taken: it may be the first that tells of a snapshot,
    /// or have been on its way during one.
    func noteForCuts(_ words: Spoken, to inbox: String, from peer: NodeID, at now: Instant) {
        guard !cuts.isIdle || !words.cuts.isEmpty else { return }
        let piece = CutItem.message(words, to: inbox, isInInbox: false).encoded()
        progress { $0.arrive(from: peer, after: words.cuts, piece: piece, at: now, into: &$1) }
    }

    /// Hands over the state of this node, which knows the log up to there.
    func record(_ id: CutID, _ state: [[UInt8]]?, at index: LogIndex) {
        progress { $0.record(id, state, at: index.rawValue, into: &$1) }
    }

    /// A logged message is about to be shown: it may be the first that tells of a snapshot.
    func take(_ letter: CutLetter, at now: Instant) { progress { $0.take(letter, at: now, into: &$1) } }

    /// This node has learned of logged messages to an inbox here.
    func noteForCuts(_ messages: [LoggedMessage], to inbox: String) {
        for message in messages {
            let piece = CutItem.logged(message.number, Spoken(message, to: inbox), to: inbox).encoded()
            progress { $0.learn(LoggedContext(message.context).letter, piece: piece, into: &$1) }
        }
    }

    /// This node has applied the log up to there.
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
    /// Makes it of what was told.
    init(_ record: CutRecord, _ roster: Roster, _ participants: [Participant], at wall: WallTime) {
        self.init(id: record.id)
        // A node that learns of a logged message while it records may tell it twice.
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

/// A part of what a node tells of a snapshot. Its form: what it is, the participant's name as a sized text,
/// and behind their lengths the state and its clocks, or the message, a logged one behind its
/// number.
enum CutItem {
    /// What a participant, or the node, shows.
    case process(String, ParticipantState?)
    /// A message for an inbox, which it had come to or not.
    case message(Spoken, to: String, isInInbox: Bool)
    /// A message that stands in the state, with its number.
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

    /// The items of a piece, one after the other; those behind one that makes no sense are left out.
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

/// Packs items into pieces of about 32 KiB.
struct CutPieces {
    private let most: Int
    private var count = 0
    private var pieces: [[UInt8]] = []
    private var last: [UInt8] = []

    init(most: Int) { self.most = most }

    /// Whether there is more than may be told.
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

    /// What waits in an inbox.
    mutating func add(_ inbox: Inbox, _ logged: [LoggedMessage], _ name: String) {
        for message in inbox.messages where !isFull {
            add(.message(Spoken(message.note, message.stamp), to: name, isInInbox: true))
        }
        for message in logged where !isFull {
            add(.logged(message.number, Spoken(message, to: name), to: name))
        }
    }

    /// All of them; nil if they are too long.
    func take() -> [[UInt8]]? {
        guard !isFull else { return nil }
        return last.isEmpty ? pieces : pieces + [last]
    }
}

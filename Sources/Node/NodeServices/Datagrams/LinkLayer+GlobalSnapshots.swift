// The link layer's role in global snapshots (consistent cuts across all nodes), and the encoding of each
// node's share of one.
package import API
import Clocks
package import Links
package import NodeSettings
package import Primitives
package import Replication
package import Store

// These methods extend `LinkLayer` rather than the node loop, because each function that borrows the loop
// takes seconds to compile.
extension LinkLayer {
    /// Starts a global snapshot. Returns nil if one started by this node is still in progress, or if too many
    /// from other nodes are.
    package func beginSnapshot(without absent: Set<NodeID>, at now: Instant) -> GlobalSnapshotID? {
        updateSnapshots { $0.begin(without: absent, at: now, into: &$1) }
    }

    /// Ends a snapshot and returns its result.
    @discardableResult package func endSnapshot(_ id: GlobalSnapshotID, at now: Instant)
        -> GlobalSnapshotResult?
    {
        updateSnapshots { $0.end(id, at: now, into: &$1) }
    }

    /// Handles a peer's snapshot message.
    package func receive(snapshotMessage bytes: [UInt8], from peer: NodeID, at now: Instant) {
        updateSnapshots { $0.receive(bytes[...], from: peer, at: now, into: &$1) }
    }

    /// Records a peer's process ID, on first contact or after the peer has restarted.
    package func recordProcess(_ process: UInt64, of peer: NodeID) {
        updateSnapshots { $0.observeProcess(process, of: peer, into: &$1) }
    }

    /// Called before a received message enters an inbox. The message may be this node's first notice of a
    /// global snapshot, or may have been in flight during one.
    package func recordForSnapshots(
        _ stamped: StampedMessage, to inbox: String, from peer: NodeID, at now: Instant
    ) {
        guard !snapshots.isIdle || !stamped.snapshots.isEmpty else { return }
        let chunk = GlobalSnapshotItem.message(stamped, to: inbox, isInInbox: false).encoded()
        updateSnapshots {
            $0.willDeliver(from: peer, after: stamped.snapshots, piece: chunk, at: now, into: &$1)
        }
    }

    /// Records this node's state for the global snapshot `id`, as of the applied log index `index`.
    package func record(_ id: GlobalSnapshotID, _ state: [[UInt8]]?, at index: LogIndex) {
        updateSnapshots { $0.record(id, state, at: index.rawValue, into: &$1) }
    }

    /// Called before a message from the replicated log is delivered, because that message may be this node's
    /// first notice of a global snapshot.
    package func observe(_ letter: GlobalSnapshotStamp, at now: Instant) {
        updateSnapshots { $0.willDeliver(letter, at: now, into: &$1) }
    }

    /// Reports inbox messages that were just applied from the Raft log to the global snapshots in progress.
    package func recordForSnapshots(_ messages: [LoggedMessage], to inbox: String) {
        for message in messages {
            let chunk = GlobalSnapshotItem.logged(
                message.number, StampedMessage(message, to: inbox), to: inbox
            ).encoded()
            updateSnapshots { $0.learn(LoggedContext(message.context).marker, piece: chunk, into: &$1) }
        }
    }

    /// Reports an atomic broadcast that was just applied to the global snapshots in progress.
    package func recordForSnapshots(_ message: InboxMessage, _ context: LoggedContext, to inbox: String) {
        guard !snapshots.isIdle else { return }
        let stamped: StampedMessage = StampedMessage(message, context.stamp, after: context.marker.snapshots)
        let chunk: [UInt8] = GlobalSnapshotItem.message(stamped, to: inbox, isInInbox: false).encoded()
        updateSnapshots { $0.learn(context.marker, piece: chunk, into: &$1) }
    }

    /// Records that this node has applied the log up to `index`.
    package func recordApplied(_ index: LogIndex) {
        updateSnapshots { $0.advanceLogPosition(index.rawValue, into: &$1) }
    }

    private func updateSnapshots<Result>(
        _ body: (inout GlobalSnapshots, inout [GlobalSnapshots.Effect]) -> Result
    ) -> Result {
        var effects: [GlobalSnapshots.Effect] = []
        let result = body(&snapshots, &effects)
        for effect in effects {
            switch effect {
            case .record(let id): unrecorded.append(id)
            case .send(let peer, let bytes, let expires):
                enqueueSnapshotMessage(bytes, to: peer, until: expires)
            case .complete: hasCompletedSnapshot = true
            }
        }
        return result
    }
}

extension GlobalSnapshot {
    /// Assembles a snapshot from the nodes' contributions.
    package init(
        _ record: GlobalSnapshotResult, _ memberList: MemberList, _ participants: [Participant],
        at wall: WallTime
    ) {
        self.init(id: record.id)
        // Remove duplicates: a node may report a message from the Raft log twice if it arrives while the node
        // records its state.
        var numbers: Set<UInt64> = []
        for part in record.parts {
            let home = memberList.name(of: part.node)
            for item in part.pieces.flatMap(GlobalSnapshotItem.all(in:)) {
                switch item {
                case .process(let name, let state):
                    processes.append(Process(name: name, home: home, state: state))
                case .message(let stamped, let inbox, let isInInbox):
                    messages.append(Message(to: inbox, isInInbox: isInInbox, item: .init(stamped, at: wall)))
                case .logged(let number, let stamped, let inbox):
                    guard numbers.insert(number).inserted else { continue }
                    let item = NodeStatus.InboxItem(stamped, at: wall, order: number)
                    messages.append(Message(to: inbox, isInInbox: true, item: item))
                }
            }
        }
        for (node, reason) in record.missing.sorted(by: { $0.key < $1.key }) {
            let home = memberList.name(of: node)
            missing.append(MissingProcess(name: home, home: home, reason: reason))
            for participant in participants where participant.home == home {
                missing.append(MissingProcess(name: participant.name, home: home, reason: reason))
            }
        }
        openChannels = record.open.map { (memberList.name(of: $0.from), memberList.name(of: $0.to)) }
    }
}

/// One item of a node's share of a global snapshot. Encoding: the kind, the participant's name, then either
/// its state and clocks or a message. Names, states and messages are length-prefixed. A message from the Raft
/// log is preceded by its number.
package enum GlobalSnapshotItem {
    /// The state that a participant (a named client with an inbox) or the node itself has published.
    case process(String, ParticipantState?)
    /// A message that is either in its inbox or still in flight.
    case message(StampedMessage, to: String, isInInbox: Bool)
    /// A message stored in the replicated state, with its number.
    case logged(UInt64, StampedMessage, to: String)

    private enum Kind: UInt8 { case stateless = 0, process, waiting, inFlight, logged }

    func encoded() -> [UInt8] {
        var writer = ByteWriter()
        switch self {
        case .process(let name, nil):
            writer.byte(Kind.stateless.rawValue)
            writer.string(name)
        case .process(let name, let state?):
            writer.byte(Kind.process.rawValue)
            writer.string(name)
            writer.sized(state.json)
            writer.fixed(state.time.milliseconds)
            state.stamp.encode(into: &writer)
        case .message(let stamped, let inbox, let isInInbox):
            writer.byte((isInInbox ? Kind.waiting : .inFlight).rawValue)
            writer.string(inbox)
            writer.sized(stamped.encoded())
        case .logged(let number, let stamped, let inbox):
            writer.byte(Kind.logged.rawValue)
            writer.string(inbox)
            writer.varint(number)
            writer.sized(stamped.encoded())
        }
        return writer.take()
    }

    /// Decodes the items of a chunk, stopping at the first malformed one.
    static func all(in chunk: [UInt8]) -> [GlobalSnapshotItem] {
        var reader = ByteReader(chunk)
        var items: [GlobalSnapshotItem] = []
        while !reader.isAtEnd, let item = try? GlobalSnapshotItem(from: &reader) { items.append(item) }
        return items
    }

    private init(from reader: inout ByteReader) throws(ByteReaderError) {
        guard let kind = Kind(rawValue: try reader.byte()) else { throw .malformed }
        let name = try reader.string()
        switch kind {
        case .stateless: self = .process(name, nil)
        case .process:
            let json = Array(try reader.sized())
            let time = WallTime(milliseconds: try reader.fixed())
            self = .process(name, ParticipantState(json: json, time: time, stamp: try Stamp(from: &reader)))
        case .waiting, .inFlight:
            guard let stamped = StampedMessage(Array(try reader.sized())) else { throw .malformed }
            self = .message(stamped, to: name, isInInbox: kind == .waiting)
        case .logged:
            let number = try reader.varint()
            guard let stamped = StampedMessage(Array(try reader.sized())) else { throw .malformed }
            self = .logged(number, stamped, to: name)
        }
    }
}

/// Packs items into chunks of about 32 KiB.
package struct GlobalSnapshotChunker {
    private let maxBytes: Int
    private var count = 0
    private var chunks: [[UInt8]] = []
    private var last: [UInt8] = []

    package init(maxBytes: Int) { self.maxBytes = maxBytes }

    /// Whether the size limit is exceeded.
    var isFull: Bool { count > maxBytes }

    package mutating func add(_ item: GlobalSnapshotItem) {
        guard !isFull else { return }
        let bytes = item.encoded()
        count += bytes.count
        last += bytes
        guard last.count >= 32 << 10 else { return }
        chunks.append(last)
        last = []
    }

    /// Adds the messages waiting in an inbox.
    package mutating func add(_ inbox: Inbox, _ logged: [LoggedMessage], _ name: String) {
        for message in inbox.messages where !isFull {
            add(.message(StampedMessage(message.content, message.stamp), to: name, isInInbox: true))
        }
        for message in logged where !isFull {
            add(.logged(message.number, StampedMessage(message, to: name), to: name))
        }
    }

    /// Returns all chunks, or nil if they exceed the size limit.
    package func take() -> [[UInt8]]? {
        guard !isFull else { return nil }
        return last.isEmpty ? chunks : chunks + [last]
    }
}

// Global snapshots as a state machine that outputs when to record state, which messages to send, and when a
// snapshot is complete.

public import Primitives

/// One node's state for all global snapshots (Chandy and Lamport, "Distributed Snapshots", 1985).
///
/// The caller sends the emitted messages in order over FIFO links (``DeliveryGuarantee/fifo``), and passes in
/// those that arrive. A marker arrives after all perfect and FIFO messages sent before it, so it ends the
/// recording of its channel.
///
/// Non-FIFO messages can overtake a marker, and must not be delivered before the receiver has recorded its
/// state (Lai and Yang, 1987). Every application message therefore carries its sender's ``tags``, and is
/// passed to ``willDeliver(from:after:piece:at:into:)`` before delivery.
///
/// Messages may also travel through the Raft log. They carry the same tags plus the sending process
/// (``GlobalSnapshotStamp``), and are passed to ``willDeliver(_:at:into:)`` before delivery. The caller
/// reports its log position with ``advanceLogPosition(_:into:)``. A marker carries its sender's log position,
/// and the channel's recording ends once this node has reached that position.
public struct GlobalSnapshots: Sendable {
    /// An action for the caller of the state machine to perform.
    public enum Effect: Equatable, Sendable {
        /// Pass this node's state to ``GlobalSnapshots/record(_:_:at:into:)`` before doing anything else.
        case record(GlobalSnapshotID)
        /// Send these bytes to the peer over a FIFO link. They can be dropped after `expires`.
        case send(to: NodeID, bytes: [UInt8], expires: Instant)
        /// A snapshot that this node initiated is complete.
        case complete(GlobalSnapshotID)
    }

    /// A snapshot in progress.
    private struct ActiveSnapshot {
        var id: GlobalSnapshotID
        /// When the snapshot is abandoned.
        var expires: Instant
        var isRecorded = false
        /// Whether this node has withdrawn from the snapshot, and sends no more reports to its initiator.
        var isDeclined = false
        /// The peers whose incoming channel is still being recorded: their marker has not arrived, or it
        /// names a Raft log position that this node has not reached.
        var open: Set<NodeID>
        /// For each peer whose marker arrived ahead of this node's Raft log: the log position that this node
        /// must reach before it stops recording that peer's channel.
        var ahead: [NodeID: UInt64] = [:]
        /// The peers that restarted during the snapshot. Messages that they sent after the restart are not
        /// part of the snapshot.
        var ended: Set<NodeID> = []
        /// The number of bytes that this node may still report to the snapshot's initiator before it reaches
        /// the size limit.
        var remainingBytes: Int
    }

    /// This node's ID and process number.
    public let localID: NodeID, process: UInt64
    /// The other nodes, ordered by ID. If the list changes, a snapshot in progress may be incomplete.
    public var peers: [NodeID]
    /// The settings.
    public let options: GlobalSnapshotOptions
    /// The number of messages that were malformed or came from a non-member.
    public private(set) var malformed: UInt64 = 0

    /// The snapshots in progress, by initiator. Each node initiates one at a time.
    private var snapshots: [NodeID: ActiveSnapshot] = [:]
    /// The latest known snapshot number of each initiator.
    private var latest: [NodeID: UInt64] = [:]
    private var lastNumber: UInt64
    /// Each peer's process number, which increases with every restart, as learned from the link to that peer.
    private var processes: [NodeID: UInt64] = [:]
    /// The new process numbers of peers whose restart is known from the Raft log but not yet from their link.
    /// The link may still deliver messages that such a peer sent before restarting.
    private var logProcesses: [NodeID: UInt64] = [:]
    /// This node's log position.
    private var position: UInt64 = 0
    private var collector: GlobalSnapshotCollector?
    private let addressOnly = AddressOnlyMarker()

    /// Creates the initial state.
    ///
    /// - Parameter process: Identifies this run of the node. Snapshot numbers count up from it, so it must
    ///   exceed all snapshot numbers of earlier runs. The start time in microseconds is sufficient.
    public init(
        localID: NodeID, process: UInt64, peers: [NodeID],
        options: GlobalSnapshotOptions = GlobalSnapshotOptions()
    ) {
        self.localID = localID
        self.process = process
        self.peers = Set(peers).subtracting([localID]).sorted()
        self.options = options
        lastNumber = process
    }

    /// When ``wake(at:)`` must be called.
    public var deadline: Instant { snapshots.values.reduce(.never) { min($0, $1.expires) } }

    /// Whether no snapshot is in progress on this node.
    public var isIdle: Bool { snapshots.isEmpty }

    /// The snapshot IDs to attach to a message sent now: the snapshots in progress for which this node has
    /// recorded its state.
    public var tags: [GlobalSnapshotID] {
        snapshots.isEmpty ? [] : snapshots.values.filter(\.isRecorded).map(\.id).sorted()
    }

    /// Returns the state of a snapshot on this node.
    public func state(of id: GlobalSnapshotID) -> GlobalSnapshotState {
        guard let snapshot = snapshots[id.origin], snapshot.id == id, snapshot.isRecorded else {
            return id.number <= latest[id.origin] ?? 0 ? .over : .unknown
        }
        return snapshot.open.isEmpty ? .recorded : .recording
    }

    // MARK: Initiator

    /// Initiates a snapshot. Returns nil if this node's previous one has not ended, or too many are in
    /// progress.
    ///
    /// - Parameter absent: The nodes not to wait for.
    public mutating func begin(
        without absent: Set<NodeID> = [], at now: Instant, into effects: inout [Effect]
    ) -> GlobalSnapshotID? {
        guard collector == nil, snapshots.count < GlobalSnapshotID.maxConcurrent else { return nil }
        lastNumber += 1
        let id = GlobalSnapshotID(origin: localID, number: lastNumber)
        collector = GlobalSnapshotCollector(id: id, nodes: [localID] + peers, absent: absent)
        open(id, at: now, into: &effects)
        return id
    }

    /// Returns whether a snapshot that this node initiated is complete.
    public func isComplete(_ id: GlobalSnapshotID) -> Bool {
        collector?.id == id && collector?.isComplete == true
    }

    /// Ends a snapshot that this node initiated and returns its result, or nil if it has already ended.
    public mutating func end(
        _ id: GlobalSnapshotID, at now: Instant, into effects: inout [Effect]
    ) -> GlobalSnapshotResult? {
        guard let ended = collector, ended.id == id else { return nil }
        collector = nil
        snapshots[localID] = nil
        for peer in peers { send(.ended, of: id, to: peer, until: now + options.timeout, into: &effects) }
        return ended.record
    }

    // MARK: All nodes

    /// Records this node's current state, given in pieces. Pass nil if the state is too large.
    ///
    /// - Parameter position: This node's log position.
    public mutating func record(
        _ id: GlobalSnapshotID, _ state: [[UInt8]]?, at position: UInt64 = 0, into effects: inout [Effect]
    ) {
        guard let snapshot = snapshots[id.origin], snapshot.id == id, !snapshot.isRecorded else { return }
        snapshots[id.origin]?.isRecorded = true
        for peer in peers {
            send(.marker(position), of: id, to: peer, until: snapshot.expires, into: &effects)
        }
        guard let state else { return decline(id, into: &effects) }
        for piece in state { report(.piece(piece), of: id, into: &effects) }
        let others = processes.merging(logProcesses) { max($0, $1) }
        report(.recorded(process: process, others: others), of: id, into: &effects)
        for peer in peers where !snapshot.open.contains(peer) {
            report(.closed(peer), of: id, into: &effects)
        }
    }

    /// Must be called before an application message from a link is delivered.
    ///
    /// - Parameters:
    ///   - tags: The sender's ``tags`` when it sent the message.
    ///   - piece: The bytes to report if the message was in flight during a snapshot.
    public mutating func willDeliver(
        from peer: NodeID, after tags: [GlobalSnapshotID], piece: [UInt8], at now: Instant,
        into effects: inout [Effect]
    ) {
        for id in tags { _ = join(id, at: now, into: &effects) }
        for snapshot in snapshots.values.sorted(by: { $0.id < $1.id })
        where snapshot.isRecorded && !snapshot.ended.contains(peer) && !tags.contains(snapshot.id) {
            report(.piece(piece), of: snapshot.id, into: &effects)
        }
    }

    /// Must be called before an application message that came through the Raft log is delivered.
    public mutating func willDeliver(
        _ stamp: GlobalSnapshotStamp, at now: Instant, into effects: inout [Effect]
    ) {
        observeProcess(senderOf: stamp, into: &effects)
        for id in stamp.snapshots { _ = join(id, at: now, into: &effects) }
    }

    /// Must be called when this node first sees an application message in the Raft log.
    ///
    /// - Parameter piece: The bytes to report if the message was in flight during a snapshot.
    public mutating func learn(_ stamp: GlobalSnapshotStamp, piece: [UInt8], into effects: inout [Effect]) {
        observeProcess(senderOf: stamp, into: &effects)
        for snapshot in snapshots.values.sorted(by: { $0.id < $1.id })
        where snapshot.isRecorded && !snapshot.ended.contains(stamp.node)
            && !stamp.snapshots.contains(snapshot.id)
        {
            report(.piece(piece), of: snapshot.id, into: &effects)
        }
    }

    /// Checks whether a message in the Raft log shows that its sender has restarted. The log may reveal a
    /// restart before the link does. Messages from the sender's earlier runs are ignored.
    private mutating func observeProcess(senderOf stamp: GlobalSnapshotStamp, into effects: inout [Effect]) {
        let node = stamp.node
        let last = max(processes[node] ?? 0, logProcesses[node] ?? 0)
        guard peers.contains(node), stamp.process > last else { return }
        logProcesses[node] = stamp.process
        if last > 0 {
            handleRestart(of: node, before: stamp.process, into: &effects)
        } else {
            reportFirstProcess(stamp.process, of: node, into: &effects)
        }
    }

    /// Advances this node's log position. All messages up to it must have been passed to
    /// ``learn(_:piece:into:)``.
    public mutating func advanceLogPosition(_ position: UInt64, into effects: inout [Effect]) {
        self.position = max(self.position, position)
        for snapshot in snapshots.values.sorted(by: { $0.id < $1.id }) where !snapshot.ahead.isEmpty {
            for peer in snapshot.ahead.keys.sorted() where snapshot.ahead[peer, default: 0] <= position {
                close(snapshot.id, from: peer, into: &effects)
            }
        }
    }

    /// Handles a protocol message from a peer's FIFO link. Malformed messages are counted and ignored.
    public mutating func receive(
        _ bytes: ArraySlice<UInt8>, from peer: NodeID, at now: Instant, into effects: inout [Effect]
    ) {
        guard peers.contains(peer), let message = try? GlobalSnapshotMessage(bytes) else {
            malformed += 1
            return
        }
        let id = message.id
        switch message.content {
        case .marker(let position):
            guard join(id, at: now, into: &effects), snapshots[id.origin]?.open.contains(peer) == true else {
                return
            }
            guard position <= self.position else {
                snapshots[id.origin]?.ahead[peer] = position
                return
            }
            close(id, from: peer, into: &effects)
        case .ended:
            guard peer == id.origin else { return }
            latest[peer] = max(latest[peer] ?? 0, id.number)
            if let snapshot = snapshots[peer], snapshot.id <= id { snapshots[peer] = nil }
        case .piece, .recorded, .closed, .declined, .restarted, .met:
            collect(message, from: peer, into: &effects)
        }
    }

    /// Records that a link has connected to a peer's first or restarted process.
    public mutating func observeProcess(_ process: UInt64, of peer: NodeID, into effects: inout [Effect]) {
        guard let last = processes.updateValue(process, forKey: peer) ?? logProcesses[peer] else {
            return reportFirstProcess(process, of: peer, into: &effects)
        }
        guard last != process else { return }
        handleRestart(of: peer, before: process, into: &effects)
        // If this node initiated a snapshot, exclude the restarted peer from it. The peer's report from
        // before the restart may be incomplete, and its new process may send a second one.
        if let snapshot = snapshots[localID] { report(.restarted(peer), of: snapshot.id, into: &effects) }
    }

    /// Reports a peer's process number to the snapshot's initiator when this node first learns it. The
    /// initiator can then detect that the peer restarted after recording its state.
    private mutating func reportFirstProcess(_ process: UInt64, of peer: NodeID, into effects: inout [Effect])
    {
        for snapshot in snapshots.values.sorted(by: { $0.id < $1.id }) where snapshot.isRecorded {
            report(.met(peer, process), of: snapshot.id, into: &effects)
        }
    }

    /// Handles a peer's restart. Ends any snapshot that the peer initiated before restarting. In other
    /// snapshots, the peer's in-flight messages can no longer be determined.
    private mutating func handleRestart(of peer: NodeID, before next: UInt64, into effects: inout [Effect]) {
        // Drop the peer's snapshot only if it began before the restart. A snapshot begun afterwards has a
        // number greater than `next`, the peer's new process number.
        if let snapshot = snapshots[peer], snapshot.id.number <= next { snapshots[peer] = nil }
        for snapshot in snapshots.values.sorted(by: { $0.id < $1.id }) where snapshot.id.origin != peer {
            snapshots[snapshot.id.origin]?.ended.insert(peer)
            snapshots[snapshot.id.origin]?.ahead[peer] = nil
            guard snapshots[snapshot.id.origin]?.open.remove(peer) != nil else { continue }
            report(.restarted(peer), of: snapshot.id, into: &effects)
        }
    }

    /// Removes the snapshots that have timed out.
    public mutating func wake(at now: Instant) {
        for snapshot in snapshots.values where snapshot.expires <= now {
            snapshots[snapshot.id.origin] = nil
            if snapshot.id.origin == localID { collector = nil }
        }
    }

    // MARK: Helpers

    /// Joins a snapshot if it is new. Returns whether it is in progress on this node.
    private mutating func join(_ id: GlobalSnapshotID, at now: Instant, into effects: inout [Effect]) -> Bool
    {
        if snapshots[id.origin]?.id == id { return true }
        guard peers.contains(id.origin), id.number > latest[id.origin] ?? 0 else { return false }
        // A new snapshot means that the initiator has abandoned its previous one.
        snapshots[id.origin] = nil
        guard snapshots.count < GlobalSnapshotID.maxConcurrent else {
            latest[id.origin] = id.number
            send(.declined(.busy), of: id, to: id.origin, until: now + options.timeout, into: &effects)
            return false
        }
        open(id, at: now, into: &effects)
        return true
    }

    private mutating func open(_ id: GlobalSnapshotID, at now: Instant, into effects: inout [Effect]) {
        latest[id.origin] = id.number
        snapshots[id.origin] = ActiveSnapshot(
            id: id, expires: now + options.timeout, open: Set(peers), remainingBytes: options.maxBytes)
        effects.append(.record(id))
    }

    /// Closes the channel from a peer: no more messages from before the snapshot will arrive.
    private mutating func close(_ id: GlobalSnapshotID, from peer: NodeID, into effects: inout [Effect]) {
        snapshots[id.origin]?.ahead[peer] = nil
        snapshots[id.origin]?.open.remove(peer)
        if snapshots[id.origin]?.isRecorded == true { report(.closed(peer), of: id, into: &effects) }
    }

    /// Sends a report to the snapshot's initiator. If the report would exceed the size limit, this node
    /// withdraws from the snapshot instead.
    private mutating func report(
        _ content: GlobalSnapshotMessage.Content, of id: GlobalSnapshotID, into effects: inout [Effect]
    ) {
        guard let snapshot = snapshots[id.origin], !snapshot.isDeclined else { return }
        if case .piece(let piece) = content {
            guard piece.count <= snapshot.remainingBytes else { return decline(id, into: &effects) }
            snapshots[id.origin]?.remainingBytes -= piece.count
        }
        if id.origin == localID {
            collect(GlobalSnapshotMessage(id, content), from: localID, into: &effects)
        } else {
            send(content, of: id, to: id.origin, until: snapshot.expires, into: &effects)
        }
    }

    private mutating func decline(_ id: GlobalSnapshotID, into effects: inout [Effect]) {
        report(.declined(.tooLarge), of: id, into: &effects)
        snapshots[id.origin]?.isDeclined = true
    }

    private mutating func collect(
        _ message: GlobalSnapshotMessage, from node: NodeID, into effects: inout [Effect]
    ) {
        guard collector?.id == message.id, let wasComplete = collector?.isComplete else { return }
        collector?.add(message.content, from: node)
        if !wasComplete, collector?.isComplete == true { effects.append(.complete(message.id)) }
    }

    private func send(
        _ content: GlobalSnapshotMessage.Content, of id: GlobalSnapshotID, to peer: NodeID,
        until expires: Instant,
        into effects: inout [Effect]
    ) {
        effects.append(.send(to: peer, bytes: GlobalSnapshotMessage(id, content).encoded(), expires: expires))
    }
}

/// The reports that the initiator has collected for a snapshot.
struct GlobalSnapshotCollector: Sendable {
    let id: GlobalSnapshotID
    private let nodes: [NodeID]
    /// The nodes whose reports are required for completion.
    private var awaited: Set<NodeID>
    private var pieces: [NodeID: [[UInt8]]] = [:]
    /// For each node whose state has arrived: the node's process number, and the process number that it knew
    /// for each peer.
    private var recorded: [NodeID: (process: UInt64, others: [NodeID: UInt64])] = [:]
    /// For each node, the peers whose marker it has received.
    private var closed: [NodeID: Set<NodeID>] = [:]
    private var gaps: [NodeID: GlobalSnapshotGap] = [:]

    init(id: GlobalSnapshotID, nodes: [NodeID], absent: Set<NodeID>) {
        self.id = id
        self.nodes = nodes.sorted()
        awaited = Set(nodes).subtracting(absent)
    }

    mutating func add(_ content: GlobalSnapshotMessage.Content, from node: NodeID) {
        guard nodes.contains(node), gaps[node] == nil else { return }
        // Any node that reports is awaited from now on, even if it was assumed to be absent when the snapshot
        // began.
        awaited.insert(node)
        switch content {
        case .piece(let bytes): pieces[node, default: []].append(bytes)
        case .recorded(let process, let others): markRecorded(process, others, of: node)
        case .closed(let peer): closed[node, default: []].insert(peer)
        case .declined(let gap): exclude(node, gap)
        case .restarted(let peer): exclude(peer, .restarted)
        case .met(let peer, let process):
            recorded[node]?.others[peer] = process
            if let known = recorded[peer], known.process != process { exclude(peer, .restarted) }
        case .marker, .ended: break
        }
    }

    /// Records that a node has reported all of its state. If two reports give different process numbers for
    /// the same node, that node restarted during the snapshot and is excluded, because its messages may make
    /// the snapshot inconsistent.
    private mutating func markRecorded(_ process: UInt64, _ others: [NodeID: UInt64], of node: NodeID) {
        guard recorded[node] == nil else { return exclude(node, .restarted) }
        recorded[node] = (process, others)
        for (peer, known) in recorded where peer != node {
            if let met = known.others[node], met != process { return exclude(node, .restarted) }
            if let met = others[peer], met != known.process { exclude(peer, .restarted) }
        }
    }

    private mutating func exclude(_ node: NodeID, _ gap: GlobalSnapshotGap) {
        gaps[node] = gap
        awaited.remove(node)
        pieces[node] = nil
        recorded[node] = nil
    }

    /// Whether every awaited node has reported its state and has finished recording its incoming channels
    /// from the other awaited nodes.
    var isComplete: Bool {
        awaited.allSatisfy { node in
            recorded[node] != nil
                && awaited.allSatisfy { $0 == node || closed[node]?.contains($0) == true }
        }
    }

    var record: GlobalSnapshotResult {
        var record = GlobalSnapshotResult(id: id)
        for node in nodes {
            guard recorded[node] != nil else {
                record.missing[node] = gaps[node] ?? .silent
                continue
            }
            record.parts.append(.init(node: node, pieces: pieces[node] ?? []))
            for peer in nodes where peer != node && recorded[peer] != nil {
                if closed[node]?.contains(peer) != true { record.open.append(.init(from: peer, to: node)) }
            }
        }
        return record
    }
}

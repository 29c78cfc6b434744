// A harness in which the test acts as one replica's driver, peers and disk.
import Consensus
import Primitives
import Store
import Testing

@testable import Replication

/// Node 1 of a cluster of three.
struct ReplicaHarness {
    var replica: Replica
    var now = Instant(nanoseconds: 1_000_000_000)
    var wall = WallTime(milliseconds: 1_800_000_000_000)
    /// The last persist requested, and the last one completed.
    private var requested: UInt64 = 0
    private var durable: UInt64 = 0

    static let id = NodeID(1)
    static let peers = [NodeID(2), NodeID(3)]
    static let members = Configuration(voters: [NodeID(1), NodeID(2), NodeID(3)])

    init(
        limits: Replica.Limits = Replica.Limits(), store: Store.Limits = Store.Limits(),
        members: Configuration = members, level: FormatLevel = .newest,
        tune: (inout Raft.Options) -> Void = { _ in }
    ) {
        var options = Raft.Options(id: Self.id)
        tune(&options)
        let bootstrap = SnapshotReference(position: .origin, configuration: members)
        let raft = Raft(
            options: options,
            restored: Raft.Restored(hardState: HardState(), snapshot: bootstrap, log: LogTerms()), seed: 1,
            now: now)
        replica = Replica(
            raft: raft, keyspace: .identified(limits: store, level: level), configuration: members, tail: [],
            checkpoint: bootstrap,
            limits: limits, now: now)
    }

    // MARK: Event loop

    /// Runs a turn with these events and returns its effects.
    @discardableResult
    mutating func turn(_ events: [ReplicaEvent]) -> [ReplicaEffect] {
        var effects: [ReplicaEffect] = []
        for event in events { replica.step(event, at: now, wall: wall, into: &effects) }
        replica.endTurn(at: now, wall: wall, into: &effects)
        for case .persist(let persist) in effects { requested = persist.sequence }
        return effects
    }

    @discardableResult
    mutating func turn(_ events: ReplicaEvent...) -> [ReplicaEffect] { turn(events) }

    /// Completes all pending persists.
    @discardableResult
    mutating func sync() -> [ReplicaEffect] {
        guard durable < requested else { return [] }
        durable = requested
        return turn(.persisted(sequence: requested))
    }

    /// Advances time, waking the replica at each deadline. Fails the test on a busy loop.
    mutating func wait(_ span: Instant.TimeAmount) -> [ReplicaEffect] {
        let end = now + span
        var effects: [ReplicaEffect] = []
        for _ in 0..<1_000 {
            guard replica.deadline <= end else {
                now = end
                return effects
            }
            now = max(now, replica.deadline)
            effects += turn(.timeout)
        }
        Issue.record("the replica never sleeps: due at \(replica.deadline), now \(now)")
        return effects
    }

    // MARK: Peers

    /// Returns a Raft message from `peer`, in the current term by default.
    func message(_ body: Message.Body, from peer: NodeID, term: Term? = nil) -> ReplicaEvent {
        .received(
            .consensus(Message(from: peer, to: Self.id, term: term ?? replica.raft.term, body: body)),
            from: peer)
    }

    /// The leader's entries after the end of this node's log.
    func append(
        _ payloads: [[UInt8]?], from leader: NodeID, term: Term, commit: LogIndex? = nil
    ) -> ReplicaEvent {
        let previous = replica.raft.lastPosition
        var entries: [Entry] = []
        for payload in payloads {
            entries.append(
                Entry(
                    index: previous.index + UInt64(entries.count + 1), term: term,
                    kind: payload == nil ? .noop : .command, payload: payload ?? []))
        }
        let last = entries.last?.index ?? previous.index
        let append = Append(previous: previous, entries: entries, commit: commit ?? last)
        return message(.append(append), from: leader, term: term)
    }

    /// This node follows `leader`, whose first entry in `term` it has applied.
    mutating func follow(_ leader: NodeID = NodeID(2), term: UInt64 = 1) {
        turn(append([nil], from: leader, term: Term(term)))
        sync()
    }

    /// This node leads, and its first entry is committed.
    mutating func lead() {
        now = replica.raft.deadline
        turn(.timeout)
        let next = replica.raft.term.next
        turn(
            message(.voteResponse(VoteResponse(granted: true, isPreVote: true)), from: NodeID(2), term: next))
        sync()
        turn(message(.voteResponse(VoteResponse(granted: true, isPreVote: false)), from: NodeID(2)))
        commit()
        #expect(replica.raft.isReady)
    }

    /// Fills this leader's disk, while its live peers decline to take over.
    mutating func fill() {
        turn(.storage(isShortOfSpace: true))
        for _ in 0..<25 {
            turn(message(.heartbeatResponse(round: 0), from: NodeID(2)))
            turn(message(.heartbeatResponse(round: 0), from: NodeID(3)))
            _ = wait(.milliseconds(100))
        }
        #expect(replica.rejectsWrites)
    }

    /// Makes this leader's whole log durable on itself and on node 2.
    @discardableResult
    mutating func commit() -> [ReplicaEffect] {
        var effects = sync()
        effects += turn(acknowledgement(of: replica.raft.lastIndex))
        return effects
    }

    func acknowledgement(of index: LogIndex, from peer: NodeID = NodeID(2)) -> ReplicaEvent {
        let response = AppendResponse(previous: .origin, outcome: .matched(upTo: index))
        return message(.appendResponse(response), from: peer)
    }

    // MARK: Clients

    /// Returns a put of `value` at `key`, with a request ID derived from `token`.
    func put(
        _ token: UInt64, _ key: String = "key", _ value: [UInt8] = [1],
        timeout: Instant.TimeAmount = .seconds(10),
        mayForward: Bool = true, trace: TraceContext? = nil
    ) -> ReplicaEvent {
        .write(
            Write(
                token: token, requestID: Self.request(token), operation: Self.operation(key, value),
                deadline: now + timeout, mayForward: mayForward, trace: trace))
    }

    /// A trace with this number.
    static func trace(_ number: UInt64) -> TraceContext {
        guard let trace = TraceContext(traceHigh: 0, traceLow: number, span: number, isSampled: true) else {
            preconditionFailure("there is no trace 0")
        }
        return trace
    }

    func read(_ token: UInt64, timeout: Instant.TimeAmount = .seconds(10)) -> ReplicaEvent {
        .read(token: token, deadline: now + timeout)
    }

    static func request(_ token: UInt64) -> RequestID { RequestID(high: 7, low: token) }

    static func operation(_ key: String, _ value: [UInt8] = [1]) -> Store.Operation {
        .put(key: Array(key.utf8), value: value, guard: nil, returnPrevious: false)
    }

    /// Returns the command of a put as another node would have encoded it.
    func command(_ token: UInt64, _ key: String = "key", _ value: [UInt8] = [1]) -> [UInt8] {
        Command(requestID: Self.request(token), time: wall, operation: Self.operation(key, value)).encode()
    }
}

extension [ReplicaEffect] {
    /// The forwarded writes, as their term and tokens.
    var forwards: [(term: UInt64, tokens: [UInt64])] {
        compactMap {
            guard case .send(.forward(let forward), _) = $0 else { return nil }
            return (forward.term.rawValue, forward.requests.map(\.low))
        }
    }
    /// The tokens of all forwarded writes.
    var forwarded: [UInt64] { forwards.flatMap(\.tokens) }
    /// The rejections sent to other nodes.
    var forwardRejections: [ForwardRejection] {
        compactMap { if case .send(.forwardRejected(let rejection), _) = $0 { rejection } else { nil } }
    }
    /// The tokens of applied writes.
    var answered: [UInt64] { compactMap { if case .applied(let token, _, _) = $0 { token } else { nil } } }
    /// The rejected writes.
    var rejected: [UInt64: WriteRejection] {
        reduce(into: [:]) { if case .rejected(let token, _, let rejection) = $1 { $0[token] = rejection } }
    }
    /// The tokens of reads that may be served.
    var readable: [UInt64] { compactMap { if case .readable(let token) = $0 { token } else { nil } } }
    /// The rejected reads.
    var rejectedReads: [UInt64: ReadRejection] {
        reduce(into: [:]) { if case .readRejected(let token, let rejection) = $1 { $0[token] = rejection } }
    }
    /// Consensus messages to be sent now.
    var messages: [Message] {
        compactMap { if case .send(.consensus(let message), _) = $0 { message } else { nil } }
    }
    /// The numbers of read index requests, including those that wait for a new term to be durable.
    var readIndexRequests: [UInt64] {
        let all = flatMap { effect -> [Message] in
            if case .persist(let persist) = effect { persist.thenSend } else { [effect].messages }
        }
        return all.compactMap { if case .readIndexRequest(let token) = $0.body { token } else { nil } }
    }
    /// Payloads that go into the log.
    var appended: [[UInt8]] {
        flatMap { effect -> [[UInt8]] in
            guard case .persist(let persist) = effect else { return [] }
            return persist.entries.map(\.payload)
        }
    }
    /// The requested checkpoints.
    var checkpoints: [SnapshotReference] {
        compactMap { if case .checkpoint(_, let reference) = $0 { reference } else { nil } }
    }
}

extension ReplicaHarness {
    /// Returns the leader of a single-node cluster, where entries are committed once they are durable.
    static func alone(limits: Replica.Limits = Replica.Limits(), level: FormatLevel = .newest)
        -> ReplicaHarness
    {
        var owner = ReplicaHarness(
            limits: limits, members: Configuration(voters: [ReplicaHarness.id]), level: level)
        owner.now = owner.replica.raft.deadline
        owner.turn(.timeout)
        owner.settle()
        #expect(owner.replica.raft.isReady)
        return owner
    }

    /// Completes all pending persists, including those that they trigger.
    @discardableResult
    mutating func settle() -> [ReplicaEffect] {
        var effects: [ReplicaEffect] = []
        for _ in 0..<1_000 {
            let more = sync()
            if more.isEmpty && replica.deadline > now { return effects }
            effects += more
            if replica.deadline <= now { effects += turn(.timeout) }
        }
        Issue.record("never settles")
        return effects
    }

    func lease(_ token: UInt64, _ command: any LeaseAction) -> ReplicaEvent {
        .write(
            Write(
                token: token, requestID: Self.request(token), operation: .act(command),
                deadline: now + .seconds(10)))
    }

    /// Grants a lease, durably.
    mutating func grant(_ id: String, seconds: Int = 10) {
        turn(lease(UInt64(1_000 + replica.keyspace.coordination.lastNumber), grantCommand(id, seconds)))
        settle()
    }

    func grantCommand(_ id: String, _ seconds: Int) -> any LeaseAction {
        GrantLease(LeaseSettings(id: id, timeToLive: Int64(seconds) * 1_000))
    }

    /// Advances time, waking the replica at each deadline and completing its writes immediately.
    mutating func live(_ span: Instant.TimeAmount) -> [ReplicaEffect] {
        let end = now + span
        var effects: [ReplicaEffect] = []
        while replica.deadline <= end {
            now = max(now, replica.deadline)
            effects += turn(.timeout)
            effects += settle()
        }
        now = end
        return effects
    }
}

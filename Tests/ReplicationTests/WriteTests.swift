import Consensus
import Primitives
import Store
import Testing

@testable import Replication

struct LeaderWriteTests {
    @Test func `a write is acknowledged only once a quorum has stored it`() {
        var owner = ReplicaHarness()
        owner.lead()
        #expect(owner.turn(owner.put(1)).appended == [owner.command(1)])
        #expect(owner.sync().answered.isEmpty)
        #expect(owner.turn(owner.acknowledgement(of: LogIndex(2))).answered == [1])
        #expect((try? owner.replica.keyspace.get(Array("key".utf8)).get())??.value == [1])
        #expect(owner.replica.isIdle)
    }

    @Test func `the writes of one turn share one disk write and one message per peer`() {
        var owner = ReplicaHarness()
        owner.lead()
        owner.turn(owner.acknowledgement(of: LogIndex(1), from: NodeID(3)))
        let effects = owner.turn(owner.put(1), owner.put(2), owner.put(3))
        #expect(effects.appended.count == 3)
        let appends = effects.messages.compactMap { message -> Int? in
            if case .append(let append) = message.body { append.entries.count } else { nil }
        }
        #expect(appends == [3, 3])
        #expect(owner.commit().answered == [1, 2, 3])
    }

    @Test func `a write that the store rejects is reported as an applied outcome`() {
        var owner = ReplicaHarness()
        owner.lead()
        let operation = Store.Operation.delete(key: [1], guard: nil, returnPrevious: false, mustExist: true)
        let write = Write(
            token: 1, requestID: ReplicaHarness.request(1), operation: operation, deadline: .never)
        owner.turn(.write(write))
        let outcomes = owner.commit().compactMap { effect -> Outcome? in
            if case .applied(1, ReplicaHarness.request(1), let outcome) = effect { outcome } else { nil }
        }
        #expect(outcomes == [.rejected(.keyNotFound)])
    }

    @Test func `forwarded writes are stamped with the leader's time`() throws {
        var owner = ReplicaHarness()
        owner.lead()
        let payload = owner.command(5)
        owner.wall = WallTime(milliseconds: owner.wall.milliseconds + 777)
        let effects = owner.turn(
            .received(.forward(Forward(term: owner.replica.raft.term, commands: [payload])), from: NodeID(3)))
        let command = try Command(decoding: try #require(effects.appended.first))
        #expect(command.time == owner.wall)
        #expect(command.requestID == ReplicaHarness.request(5))
    }

    @Test func `writes forwarded for a different term are rejected`() {
        var owner = ReplicaHarness()
        owner.lead()
        for term in [owner.replica.raft.term.previous, owner.replica.raft.term.next] {
            let forward = Forward(term: term, commands: [owner.command(5), [1, 2, 3], owner.command(6)])
            let effects = owner.turn(.received(.forward(forward), from: NodeID(3)))
            #expect(effects.appended.isEmpty)
            let rejection = ForwardRejection(
                term: term, reason: .notLeader,
                requests: [ReplicaHarness.request(5), ReplicaHarness.request(6)])
            #expect(effects.forwardRejections == [rejection])
        }
    }

    @Test func `a leader deposed in the same turn rejects a forward with the forward's term`() {
        var owner = ReplicaHarness()
        owner.lead()
        let term = owner.replica.raft.term
        let forward = Forward(term: term, commands: [owner.command(5), owner.command(6)])
        let effects = owner.turn(
            .received(.forward(forward), from: NodeID(3)),
            owner.append([nil], from: NodeID(2), term: term.next, commit: LogIndex(1)))
        let rejection = ForwardRejection(
            term: term, reason: .notLeader, requests: [ReplicaHarness.request(5), ReplicaHarness.request(6)])
        #expect(effects.forwardRejections == [rejection])
    }

    @Test func `writes over the uncommitted limit are rejected, in one message per forwarding node`() {
        var owner = ReplicaHarness(tune: { $0.maxUncommittedEntries = 4 })
        owner.lead()
        owner.turn(owner.put(1), owner.put(2))
        owner.now = owner.now + owner.replica.limits.batchDelay
        let term = owner.replica.raft.term
        let effects = owner.turn(
            .received(.forward(Forward(term: term, commands: [owner.command(8)])), from: NodeID(2)),
            .received(.forward(Forward(term: term, commands: [owner.command(9)])), from: NodeID(2)),
            owner.put(3),
            .received(.forward(Forward(term: term, commands: [owner.command(10)])), from: NodeID(3)))
        #expect(effects.rejected == [3: .overloaded])
        #expect(
            effects.forwardRejections == [
                ForwardRejection(
                    term: term, reason: .overloaded,
                    requests: [ReplicaHarness.request(8), ReplicaHarness.request(9)]),
                ForwardRejection(term: term, reason: .overloaded, requests: [ReplicaHarness.request(10)]),
            ])
        #expect(owner.commit().answered == [1, 2])
        owner.turn(owner.put(4))
        #expect(owner.commit().answered == [4])
    }

    @Test func `writes wait during a leadership transfer and are forwarded to the new leader`() {
        var owner = ReplicaHarness()
        owner.lead()
        let term = owner.replica.raft.term
        owner.turn(.transferLeadership(to: NodeID(2)))
        #expect(owner.turn(owner.put(1)).appended.isEmpty)
        let forward = Forward(term: term, commands: [owner.command(5)])
        #expect(
            owner.turn(.received(.forward(forward), from: NodeID(3))).forwardRejections.first?.reason
                == .notLeader)
        #expect(owner.replica.deadline > owner.now)
        let effects = owner.turn(owner.append([nil], from: NodeID(2), term: term.next))
        #expect(effects.forwards.map(\.term) == [term.next.rawValue])
        #expect(effects.forwarded == [1])
    }

    @Test func `writes held during a failed leadership transfer are proposed afterwards`() {
        var owner = ReplicaHarness()
        owner.lead()
        owner.turn(.transferLeadership(to: NodeID(3)))
        owner.turn(owner.put(1))
        var appended: [[UInt8]] = []
        for _ in 0..<12 {
            owner.turn(owner.message(.heartbeatResponse(round: 0), from: NodeID(2)))
            appended += owner.wait(.milliseconds(100)).appended
        }
        #expect(owner.replica.raft.role == .leader)
        #expect(appended == [owner.command(1)])
    }

    @Test func `a leader with a full disk transfers leadership and forwards writes to the new leader`() {
        var owner = ReplicaHarness()
        owner.lead()
        let term = owner.replica.raft.term
        owner.turn(.storage(isShortOfSpace: true))
        #expect(owner.replica.raft.transferTarget == NodeID(2))
        #expect(owner.turn(owner.put(1)).rejected.isEmpty)
        var effects = owner.turn(owner.append([nil], from: NodeID(2), term: term.next))
        #expect(effects.forwarded == [1])
        // From now on it forwards writes, and does not take leadership back.
        #expect(owner.turn(owner.put(2)).forwarded == [2])
        effects = owner.turn(owner.message(.timeoutNow, from: NodeID(2)))
        #expect(owner.replica.raft.role == .follower)
    }

    @Test func `a leader with a full disk and no successor rejects writes until space is freed`() {
        var owner = ReplicaHarness()
        owner.lead()
        owner.fill()
        let term = owner.replica.raft.term
        let forward = Forward(term: term, commands: [owner.command(5)])
        let effects = owner.turn(owner.put(1), .received(.forward(forward), from: NodeID(3)))
        #expect(effects.rejected == [1: .storageFull])
        #expect(effects.forwardRejections.map(\.reason) == [.storageFull])
        #expect(WriteRejection.storageFull.isDefinite)
        owner.turn(.storage(isShortOfSpace: false))
        owner.turn(owner.put(2))
        #expect(owner.commit().answered == [2])
    }

    @Test func `writes beyond the pending count or byte limit are rejected`() {
        var limits = Replica.Limits()
        limits.pendingWrites = 2
        var owner = ReplicaHarness(limits: limits)
        owner.lead()
        #expect(owner.turn(owner.put(1), owner.put(2), owner.put(3)).rejected == [3: .overloaded])
        #expect(owner.commit().answered == [1, 2])
        // Internal writes don't count against the client limit, and are accepted when it is reached.
        var internalWrite = Write(
            token: 4, requestID: ReplicaHarness.request(4), operation: .compact(.zero),
            deadline: owner.now + .seconds(9))
        internalWrite.isInternal = true
        #expect(
            owner.turn(.write(internalWrite), owner.put(5), owner.put(6), owner.put(7)).rejected == [
                7: .overloaded
            ])
        internalWrite.requestID = ReplicaHarness.request(8)
        internalWrite.token = 8
        owner.now = owner.now + limits.batchDelay
        #expect(owner.turn(.write(internalWrite)).rejected.isEmpty)
        #expect(owner.commit().answered == [4, 5, 6, 8])
        #expect(owner.turn(owner.put(9), owner.put(10), owner.put(11)).rejected == [11: .overloaded])
        limits.pendingWrites = 100
        limits.pendingBytes = 1_000
        owner = ReplicaHarness(limits: limits)
        owner.lead()
        let large = [UInt8](repeating: 0, count: 1_000)
        #expect(owner.turn(owner.put(1, "a", large), owner.put(2)).rejected == [2: .overloaded])
        #expect(owner.commit().answered == [1])
        owner.turn(owner.put(3))
        #expect(owner.commit().answered == [3])
    }
}

struct FollowerWriteTests {
    @Test func `the writes of one turn are forwarded in one message that carries the term`() {
        var owner = ReplicaHarness()
        owner.follow(term: 4)
        let effects = owner.turn(owner.put(2), owner.put(1))
        #expect(effects.forwards.map(\.term) == [4])
        #expect(effects.forwarded == [2, 1])
        let entry = owner.append([owner.command(2), owner.command(1)], from: NodeID(2), term: Term(4))
        #expect(owner.turn(entry).answered == [2, 1])
        #expect(owner.replica.isIdle)
    }

    @Test func `a forward that exceeds the size limit is split`() {
        var limits = Replica.Limits()
        limits.forwardBytes = 150
        var owner = ReplicaHarness(limits: limits)
        owner.follow()
        let value = [UInt8](repeating: 7, count: 30)
        let writes = (1...5).map { owner.put($0, "key", value) }
        let one = owner.command(1, "key", value).count
        #expect(one * 2 <= 150 && one * 3 > 150)
        #expect(owner.turn(writes).forwards.map(\.tokens) == [[1, 2], [3, 4], [5]])
        let large = [UInt8](repeating: 7, count: 500)
        #expect(owner.turn(owner.put(6, "key", large), owner.put(7)).forwards.map(\.tokens) == [[6], [7]])
    }

    @Test func `a trace context is forwarded with its command, also on retry, but not put in the log`() {
        var limits = Replica.Limits()
        limits.forwardBytes = 150
        var owner = ReplicaHarness(limits: limits)
        owner.follow()
        func traces(_ effects: [ReplicaEffect]) -> [[Int: TraceContext]] {
            effects.compactMap { effect -> [Int: TraceContext]? in
                guard case .send(.forward(let forward), _) = effect else { return nil }
                return Dictionary(uniqueKeysWithValues: forward.traces.map { ($0.index, $0.trace) })
            }
        }
        let value = [UInt8](repeating: 7, count: 30)
        let effects = owner.turn(
            (1...5).map { owner.put($0, "key", value, trace: $0 % 2 == 0 ? ReplicaHarness.trace($0) : nil) })
        #expect(effects.forwards.map(\.tokens) == [[1, 2], [3, 4], [5]])
        #expect(traces(effects) == [[1: ReplicaHarness.trace(2)], [1: ReplicaHarness.trace(4)], [:]])
        let again = owner.turn(owner.append([nil], from: NodeID(3), term: Term(2))) + owner.wait(.zero)
        #expect(traces(again) == [[1: ReplicaHarness.trace(2)], [1: ReplicaHarness.trace(4)], [:]])

        owner = ReplicaHarness()
        owner.lead()
        let proposed = owner.turn(owner.put(1, trace: ReplicaHarness.trace(1)))
        #expect(proposed.appended == [owner.command(1)])
    }

    @Test func `a leader reports whether it accepted or rejected each traced write`() {
        var owner = ReplicaHarness()
        owner.lead()
        func reported(_ term: Term) -> [String] {
            let commands = [owner.command(5), owner.command(6)]
            let traces = [Forward.TracedCommand(index: 1, trace: ReplicaHarness.trace(9))]
            let forward = Forward(term: term, commands: commands, traces: traces)
            return owner.turn(.received(.forward(forward), from: NodeID(3))).compactMap { effect in
                guard case .traced(let id, let trace, let peer, let reason) = effect else { return nil }
                #expect(
                    id == ReplicaHarness.request(6) && trace == ReplicaHarness.trace(9) && peer == NodeID(3))
                return reason.map { "\($0)" } ?? "taken"
            }
        }
        let term = owner.replica.raft.term
        #expect(reported(term) == ["taken"])
        #expect(reported(term.next) == ["notLeader"])
        owner.fill()
        #expect(reported(term) == ["storageFull"])
    }

    @Test func `pending writes are resent only after an entry of a later term is applied`() {
        var owner = ReplicaHarness()
        owner.follow()
        owner.turn(owner.put(1), owner.put(2))
        // A new leader: its first entry is in the log, but not committed.
        var effects = owner.turn(owner.append([nil], from: NodeID(3), term: Term(2), commit: .zero))
        effects += owner.wait(.milliseconds(50))
        #expect(effects.forwarded.isEmpty)
        effects = owner.turn(
            owner.message(.heartbeat(Heartbeat(commit: LogIndex(2), round: 0)), from: NodeID(3)))
        effects += owner.wait(.zero)
        #expect(effects.forwards.map(\.term) == [2])
        #expect(effects.forwarded == [1, 2])
    }

    @Test func `a write applied before the new term's first entry is acknowledged and not resent`() {
        var owner = ReplicaHarness()
        owner.follow()
        owner.turn(owner.put(1), owner.put(2))
        owner.turn(owner.append([owner.command(1)], from: NodeID(2), term: Term(1), commit: LogIndex(1)))
        var effects = owner.turn(owner.append([nil], from: NodeID(3), term: Term(2), commit: LogIndex(3)))
        #expect(effects.answered == [1])
        effects += owner.wait(.zero)
        #expect(effects.forwarded == [2])
    }

    @Test func `a write forwarded before a long election is resent to the new leader`() {
        var owner = ReplicaHarness()
        owner.follow()
        owner.turn(owner.put(1, timeout: .seconds(30)))
        #expect(owner.wait(.seconds(5)).rejected.isEmpty)
        let term = owner.replica.raft.term.next
        let effects =
            owner.turn(owner.append([nil], from: NodeID(3), term: term)) + owner.wait(.milliseconds(1))
        #expect(effects.rejected.isEmpty)
        #expect(effects.forwarded == [1])
    }

    @Test func `a forwarded write's outcome is reported as unknown only at its deadline`() {
        var owner = ReplicaHarness()
        owner.follow()
        owner.turn(owner.put(1, timeout: .seconds(4)))
        let deadline = owner.now + .seconds(4)
        #expect(owner.wait(.milliseconds(3_999)).rejected.isEmpty)
        #expect(owner.wait(.milliseconds(1)).rejected == [1: .unknown])
        #expect(owner.now == deadline)
        #expect(!WriteRejection.unknown.isDefinite)
        #expect(owner.replica.isIdle)
    }

    @Test func `without a leader a write waits, then fails definitively with noLeader`() {
        var owner = ReplicaHarness()
        owner.turn(owner.put(1), owner.put(2, timeout: .milliseconds(100)))
        #expect(owner.wait(.milliseconds(150)).rejected == [2: .noLeader])
        #expect(owner.wait(.milliseconds(1_849)).rejected.isEmpty)
        #expect(owner.wait(.milliseconds(2)).rejected == [1: .noLeader])
        owner.turn(owner.put(3))
        let term = owner.replica.raft.term.next
        #expect(owner.turn(owner.append([nil], from: NodeID(2), term: term)).forwarded == [3])
    }

    @Test func `a non-forwardable write is rejected by a follower or a leader deposed in that turn`() {
        var owner = ReplicaHarness()
        owner.follow()
        #expect(owner.turn(owner.put(1, mayForward: false)).rejected == [1: .notLeader])
        owner = ReplicaHarness()
        owner.lead()
        let term = owner.replica.raft.term.next
        let effects = owner.turn(
            owner.put(2, mayForward: false), owner.append([nil], from: NodeID(2), term: term))
        #expect(effects.rejected == [2: .notLeader])
        #expect(effects.forwarded.isEmpty)
    }

    @Test(arguments: [
        (ForwardRejection.Reason.overloaded, WriteRejection.overloaded), (.storageFull, .storageFull),
    ]) func `the leader's rejection of a forwarded write is returned to the client`(
        _ reason: ForwardRejection.Reason, _ rejection: WriteRejection
    ) {
        var owner = ReplicaHarness()
        owner.follow()
        owner.turn(owner.put(1))
        let other = ForwardRejection(term: Term(9), reason: reason, requests: [ReplicaHarness.request(1)])
        #expect(owner.turn(.received(.forwardRejected(other), from: NodeID(2))).rejected.isEmpty)
        let message = ForwardRejection(
            term: Term(1), reason: reason, requests: [ReplicaHarness.request(1), ReplicaHarness.request(99)])
        #expect(owner.turn(.received(.forwardRejected(message), from: NodeID(2))).rejected == [1: rejection])
    }

    @Test func `writes rejected with notLeader are resent to the new leader`() {
        var owner = ReplicaHarness()
        owner.follow()
        owner.turn(owner.put(1))
        let rejection = ForwardRejection(
            term: Term(1), reason: .notLeader, requests: [ReplicaHarness.request(1)])
        var effects = owner.turn(.received(.forwardRejected(rejection), from: NodeID(2)))
        effects += owner.wait(.milliseconds(100))
        #expect(effects.rejected.isEmpty && effects.forwarded.isEmpty)
        effects = owner.turn(owner.append([nil], from: NodeID(3), term: Term(2))) + owner.wait(.zero)
        #expect(effects.forwards.map(\.term) == [2])
        #expect(effects.forwarded == [1])
    }

    @Test func `writes rejected with notLeader fail with noLeader if no new leader appears`() {
        var owner = ReplicaHarness()
        owner.follow()
        owner.turn(owner.put(1))
        let rejection = ForwardRejection(
            term: Term(1), reason: .notLeader, requests: [ReplicaHarness.request(1)])
        owner.turn(.received(.forwardRejected(rejection), from: NodeID(2)))
        #expect(owner.wait(.seconds(2)).rejected == [1: .noLeader])
    }

    @Test func `a rejected write is resent at once if the new leader is already known`() {
        var owner = ReplicaHarness()
        owner.follow()
        owner.turn(owner.put(1))
        owner.turn(owner.append([nil], from: NodeID(3), term: Term(2), commit: .zero))
        let rejection = ForwardRejection(
            term: Term(1), reason: .notLeader, requests: [ReplicaHarness.request(1)])
        let effects = owner.turn(.received(.forwardRejected(rejection), from: NodeID(2)))
        #expect(effects.forwards.map(\.term) == [2])
    }

    @Test func `an undelivered forward is resent after a delay`() {
        var owner = ReplicaHarness()
        owner.follow()
        owner.turn(owner.put(1))
        #expect(owner.turn(.undelivered([ReplicaHarness.request(1)])).forwarded.isEmpty)
        #expect(owner.wait(.milliseconds(4)).forwarded.isEmpty)
        #expect(owner.wait(.milliseconds(1)).forwarded == [1])
    }

    @Test func `a late undelivered notice does not cause a write to be forwarded twice`() {
        var owner = ReplicaHarness()
        owner.follow()
        owner.turn(owner.put(1))
        let again = owner.turn(owner.append([nil], from: NodeID(3), term: Term(2))) + owner.wait(.zero)
        #expect(again.forwarded == [1])
        // The first attempt, in term 1, was lost. That says nothing about the second, in term 2.
        let effects = owner.turn(.undelivered([ReplicaHarness.request(1)])) + owner.wait(.milliseconds(100))
        #expect(effects.forwarded.isEmpty)
        #expect(owner.turn(owner.append([owner.command(1)], from: NodeID(3), term: Term(2))).answered == [1])
    }

    @Test func `a late undelivered notice does not make a leader propose a write twice`() {
        var owner = ReplicaHarness()
        owner.follow()
        owner.turn(owner.put(1))
        owner.lead()
        let proposed = owner.wait(.zero)
        #expect(proposed.appended == [owner.command(1)])
        let effects = owner.turn(.undelivered([ReplicaHarness.request(1)])) + owner.wait(.milliseconds(20))
        #expect(effects.appended.isEmpty)
        #expect(owner.commit().answered == [1])
    }
}

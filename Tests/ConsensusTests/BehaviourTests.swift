import Consensus
import Primitives
import Testing

/// Elections beyond figure 3.1: pre-vote, check-quorum, leader stickiness, disconnects.
@Suite struct ElectionBehaviourTests {
    @Test func `a follower with a live leader grants no vote, except for a leadership transfer`() {
        var solo = Solo(term: 1, log: [1])
        _ = solo.receive(2, 1, .heartbeat(Heartbeat(commit: .zero, round: 0)))
        #expect(solo.receive(3, 5, voteRequest(position(9, 4))).isEmpty && solo.raft.term == Term(1))
        #expect(
            sent(solo.receive(3, 2, voteRequest(position(9, 1), isPreVote: true))) == [
                vote(false, isPreVote: true)
            ])
        var handedOver = solo
        #expect(held(handedOver.receive(3, 2, voteRequest(position(9, 1), isTransfer: true))) == [vote(true)])
        solo.now = .zero + .milliseconds(500)
        #expect(held(solo.receive(3, 2, voteRequest(position(9, 1)))) == [vote(true)])
    }

    @Test func `an out-of-service node leads only to replicate entries that other candidates lack`() {
        var solo = Solo(term: 1, log: [1, 1])
        solo.turn(.outOfService)
        let shorter = voteRequest(position(1, 1), isPreVote: true)
        _ = solo.receive(2, 2, shorter)
        #expect(solo.raft.deadline == .never)
        solo.now = .zero + .seconds(5)
        _ = solo.receive(2, 2, shorter)
        solo.turn(.timeout)
        _ = solo.receive(2, 2, vote(true, isPreVote: true))
        solo.sync()
        _ = solo.receive(2, 2, vote(true))
        solo.sync()
        #expect(solo.raft.role == .leader)
        let effects = solo.receive(2, 2, matched(3, after: position(2, 1)))
        #expect(sent(effects).contains(.timeoutNow) && solo.raft.role == .follower)
        #expect(solo.raft.deadline == .never)
    }

    @Test func `granting a pre-vote changes neither the voter's hard state nor its role`() {
        var solo = Solo(term: 1, log: [1])
        let before = solo.raft.hardState
        #expect(
            sent(solo.receive(3, 2, voteRequest(position(1, 1), isPreVote: true))) == [
                vote(true, isPreVote: true)
            ])
        #expect(
            sent(solo.receive(2, 2, voteRequest(position(1, 1), isPreVote: true))) == [
                vote(true, isPreVote: true)
            ])
        #expect(solo.raft.hardState == before && solo.raft.role == .follower)
    }

    @Test func `a single voter leads once its vote is durable and commits once its entries are`() {
        var solo = Solo(1, of: 1, term: 4, vote: 1, log: [1, 4], commit: 1)
        #expect(solo.raft.deadline == .zero)
        solo.turn(.timeout)
        #expect(solo.raft.role == .candidate && solo.raft.term == Term(5))
        solo.sync()
        #expect(solo.raft.role == .leader && solo.raft.commit == LogIndex(1))
        #expect(solo.sync().contains(.committed(LogIndex(3))))
        #expect(solo.turn(.read(token: 8)).contains(.readReady(token: 8, index: LogIndex(3))))
    }

    @Test func `a candidate waits longer for votes if the election timeout was raised`() {
        var solo = Solo(tune: { $0.electionTimeout = .seconds(3) ..< .seconds(6) })
        solo.now = solo.raft.deadline
        solo.turn(.timeout)
        #expect(solo.raft.deadline < solo.now + .seconds(1))
        _ = solo.receive(2, 1, vote(true, isPreVote: true))
        solo.sync()
        solo.now = solo.now + .seconds(2)
        solo.turn(.timeout)
        _ = solo.receive(2, 1, vote(true))
        #expect(solo.raft.role == .leader)
    }

    @Test func `a demoted voter still campaigns until its demotion is committed`() {
        let (one, two) = (NodeID(1), NodeID(2))
        let joint = IndexedConfiguration(
            index: LogIndex(1), configuration: Configuration(voters: [two], outgoing: [one, two]))
        let last = IndexedConfiguration(
            index: LogIndex(2), configuration: Configuration(voters: [two], learners: [one]))
        for commit in [1, 2] {
            var log = LogTerms()
            for _ in 0..<2 { log.append(term: Term(1)) }
            let restored = Raft.Restored(
                hardState: HardState(term: Term(1), commit: LogIndex(UInt64(commit))),
                snapshot: SnapshotReference(
                    position: .origin, configuration: Configuration(voters: [one, two])),
                log: log, configurations: [joint, last])
            let raft = Raft(options: Raft.Options(id: one), restored: restored, seed: 1, now: .zero)
            #expect((raft.deadline == .never) == (commit == 2))
        }
    }

    @Test func `learners and non-members have no election deadline and never campaign`() {
        for configuration in [Configuration(voters: [NodeID(2)], learners: [NodeID(1)]), .empty] {
            let restored = Raft.Restored(
                hardState: HardState(),
                snapshot: SnapshotReference(position: .origin, configuration: configuration),
                log: LogTerms())
            var raft = Raft(options: Raft.Options(id: NodeID(1)), restored: restored, seed: 1, now: .zero)
            var effects: [Effect] = []
            #expect(raft.deadline == .never)
            raft.step(.timeout, at: .zero + .seconds(100), into: &effects)
            let now = Message(from: NodeID(2), to: NodeID(1), term: Term(1), body: .timeoutNow)
            raft.step(.received(now), at: .zero, into: &effects)
            #expect(raft.role == .follower)
        }
    }

    @Test func `a leader that loses contact with a quorum steps down after an election timeout`() {
        var solo = Solo()
        solo.lead()
        let begun = solo.now
        while solo.raft.role == .leader {
            solo.now = solo.raft.deadline
            solo.turn(.timeout)
        }
        #expect(solo.now - begun >= .milliseconds(1000) && solo.now - begun <= .milliseconds(1100))
    }

    /// Kills the leader of 3 or 5 nodes and notifies the others. For every seed, a new leader is elected well
    /// before an election timeout.
    @Test(arguments: [3, 5]) func `failover is fast when peers are notified that the leader disconnected`(
        _ count: Int
    ) {
        var spans: [Int64] = []
        for seed in 1...40 as ClosedRange<UInt64> {
            let cluster = Cluster(count, seed: seed)
            _ = cluster.run(upTo: .seconds(5)) { cluster.leader?.raft.isReady == true }
            cluster.run(for: .milliseconds(300))
            guard let old = cluster.leader else { continue }
            cluster.crash(old.id)
            for node in cluster.nodes { cluster.post(.peerDisconnected(old.id), to: node.id) }
            let begun = cluster.now
            #expect(cluster.run(upTo: .seconds(5)) { cluster.leader?.raft.isReady == true })
            spans.append((cluster.now - begun).milliseconds)
            #expect(cluster.checker.violations.isEmpty)
        }
        spans.sort()
        #expect(spans.count == 40 && spans[20] < 60, "\(spans)")
        #expect(spans[39] < 500, "\(spans)")
    }

    @Test(arguments: 1...5 as ClosedRange<UInt64>)
    func `two of three restarted nodes elect a leader within an election timeout`(_ seed: UInt64) {
        let cluster = Cluster(3, seed: seed)
        #expect(cluster.run(upTo: .seconds(5)) { cluster.leader?.raft.isReady == true })
        cluster.run(for: .milliseconds(100))
        for node in cluster.nodes { cluster.crash(node.id) }
        for node in cluster.nodes.dropLast() { cluster.restart(node.id) }
        #expect(cluster.run(upTo: .milliseconds(500)) { cluster.leader != nil })
        #expect(cluster.checker.violations.isEmpty)
    }

    @Test func `messages with out-of-range terms or indexes are dropped`() {
        var solo = Solo(term: 1, log: [1])
        let far = UInt64.max
        let bodies: [Message.Body] = [
            append(position(far - 1, 1), [], commit: far), voteRequest(position(far, far)),
            matched(far, after: .origin),
            rejected(position(far, far), hint: position(far, far), last: far),
            .heartbeat(Heartbeat(commit: LogIndex(far), round: far)), .heartbeatResponse(round: far),
            .installSnapshot(SnapshotReference(position: position(far, far), configuration: .empty)),
            .readIndexResponse(token: far, index: LogIndex(far)), .timeoutNow, voteRequest(position(0, 9)),
            append(position(0, 7), []), append(position(1, 1), [0]),
            .append(Append(previous: position(1, 1), entries: entries([1], after: 7), commit: .zero)),
        ]
        for body in bodies {
            for term in [0, 1, 2, 1 << 61, far] as [UInt64] {
                for from in [0, 1, 2, 9] as [UInt64] {
                    var node = solo
                    _ = node.receive(from, term, body)
                    var leader = solo
                    leader.lead()
                    _ = leader.receive(from, term, body)
                    #expect(node.raft.lastIndex == LogIndex(1) && leader.raft.commit <= leader.raft.lastIndex)
                }
            }
        }
        solo.turn(.timeout)
    }
}

/// Replication beyond figure 3.1: flow control, losses, limits and disk completions.
@Suite struct ReplicationBehaviourTests {
    static func leader(tune: (inout Raft.Options) -> Void = { _ in }) -> Solo {
        var solo = Solo(tune: tune)
        solo.lead()
        _ = solo.receive(2, 1, matched(1, after: .origin))
        _ = solo.receive(3, 1, matched(1, after: .origin))
        return solo
    }

    static func proposal(_ bytes: Int) -> Event {
        .propose([Proposal(payload: [UInt8](repeating: 0, count: bytes))])
    }

    @Test func `replication respects the per-append and in-flight limits`() {
        var solo = Self.leader {
            $0.maxBytesPerAppend = 100
            $0.maxBytesInFlight = 250
            $0.maxEntriesPerAppend = 3
        }
        let effects = solo.turn(
            Self.proposal(60), Self.proposal(60), Self.proposal(300), Self.proposal(1), Self.proposal(1),
            Self.proposal(1),
            Self.proposal(1))
        // 60 | 60, then 300 alone would be beyond the window.
        #expect(replicates(effects).filter { $0.to == NodeID(2) }.map(\.count) == [1, 1])
        let more = solo.receive(2, 1, matched(3, after: position(1, 1)))
        #expect(replicates(more).map(\.count) == [1])
        #expect(replicates(solo.receive(2, 1, matched(4, after: position(3, 1)))).map(\.count) == [3, 1])
    }

    @Test func `entries of unknown size are sent one append at a time, which the caller may shorten`() {
        var solo = Solo(term: 1, log: Array(repeating: 1, count: 10))
        solo.lead()
        let probe = solo.receive(2, 2, rejected(position(10, 1), hint: .origin, last: 0))
        #expect(replicates(probe).map(\.range) == [LogIndex(1)..<LogIndex(12)])
        // The caller sent four of them.
        let next = solo.receive(2, 2, matched(4, after: .origin))
        #expect(replicates(next).map(\.range) == [LogIndex(5)..<LogIndex(12)])
        let rest = solo.receive(2, 2, matched(6, after: position(4, 1)))
        #expect(replicates(rest).map(\.range) == [LogIndex(7)..<LogIndex(12)])
    }

    @Test func `unacknowledged entries are resent when the peer responds to a heartbeat`() {
        var solo = Self.leader()
        let begun = solo.now
        #expect(replicates(solo.turn(Self.proposal(1))).count == 2)
        solo.now = begun + .milliseconds(100)
        #expect(replicates(solo.receive(2, 1, .heartbeatResponse(round: 0))).isEmpty)
        solo.now = begun + .milliseconds(200)
        #expect(replicates(solo.receive(2, 1, .heartbeatResponse(round: 0))).map(\.to) == [NodeID(2)])
        // A peer known to be unreachable is probed as soon as it responds.
        solo.turn(.peerUnreachable(NodeID(3)))
        #expect(replicates(solo.receive(3, 1, .heartbeatResponse(round: 0))).map(\.to) == [NodeID(3)])
    }

    @Test func `proposals over the uncommitted limits are rejected, but the first is always accepted`() {
        var solo = Self.leader {
            $0.maxUncommittedBytes = 100
            $0.maxUncommittedEntries = 4
        }
        let rejection = Effect.proposalRejected(count: 1, reason: .tooMuchUncommitted)
        // The no-op is committed, so nothing is uncommitted.
        #expect(!solo.turn(Self.proposal(500)).contains(rejection))
        #expect(solo.turn(Self.proposal(1)).contains(rejection))
        _ = solo.receive(2, 1, matched(2, after: position(1, 1)))
        _ = solo.receive(3, 1, matched(2, after: position(1, 1)))
        #expect(solo.raft.commit == LogIndex(2) && solo.raft.uncommittedBytes == 0)
        for _ in 0..<4 { #expect(!solo.turn(Self.proposal(1)).contains(rejection)) }
        #expect(solo.turn(Self.proposal(1)).contains(rejection))
    }

    @Test func `a persist acknowledgement for overwritten entries does not cover their replacements`() {
        // Entries 1...3 of term 1 are being written. Before that completes, an entry of term 2 replaces them.
        var solo = Solo()
        let first = solo.receive(2, 1, append(.origin, [1, 1, 1]))
        let second = solo.receive(3, 2, append(.origin, [2]))
        solo.turn(.persisted(sequence: persists(first)[0].sequence))
        #expect(solo.raft.durableIndex == .zero && solo.raft.lastIndex == LogIndex(1))
        solo.turn(.persisted(sequence: persists(second)[0].sequence))
        #expect(solo.raft.durableIndex == LogIndex(1))
    }

    @Test func `responses queued in a superseded term are not sent`() {
        var solo = Solo()
        let effects = solo.turn(
            .received(solo.message(2, 1, append(.origin, [1, 1]))),
            .received(solo.message(3, 2, append(.origin, [2]))))
        #expect(persists(effects).count == 1 && persists(effects)[0].entries == entries([2], after: 0))
        #expect(held(effects) == [matched(1, after: .origin)])
        #expect(persists(effects)[0].thenSend.map(\.to) == [NodeID(3)])
    }

    @Test func `a configuration takes effect when appended and is reverted when truncated`() {
        var solo = Solo()
        let joint = Configuration(voters: (1...4).map { NodeID($0) }, outgoing: (1...3).map { NodeID($0) })
        let entry = Entry(index: LogIndex(1), term: Term(1), kind: .configuration, payload: joint.encode())
        _ = solo.receive(2, 1, .append(Append(previous: .origin, entries: [entry], commit: .zero)))
        #expect(solo.raft.configuration == joint && solo.raft.configurationIndex == LogIndex(1))
        _ = solo.receive(3, 2, append(.origin, [2]))
        #expect(solo.raft.configuration.voters.count == 3 && solo.raft.configurationIndex == .zero)
    }

    @Test func `a peer that has lost exactly the compacted entries gets a snapshot`() {
        var solo = Solo(term: 1, log: [1])
        solo.lead()
        _ = solo.receive(2, 2, matched(2, after: position(1, 1)))
        let snapshot = SnapshotReference(position: position(2, 2), configuration: solo.raft.configuration)
        solo.turn(.compacted(snapshot, firstIndex: LogIndex(3)))
        let loss = AppendResponse(
            previous: position(2, 2), outcome: .rejected(hint: .origin, last: AppendResponse.stateLost))
        #expect(sent(solo.receive(2, 2, .appendResponse(loss))).contains(.installSnapshot(snapshot)))
    }

    @Test func `a stale checkpoint does not roll back the snapshot or the log`() {
        var solo = Solo(term: 1, log: [1, 1, 1], commit: 3)
        let configuration = solo.raft.configuration
        func reference(_ index: UInt64) -> SnapshotReference {
            SnapshotReference(position: position(index, 1), configuration: configuration)
        }
        solo.turn(.compacted(reference(3), firstIndex: LogIndex(3)))
        solo.turn(.compacted(reference(2), firstIndex: LogIndex(1)))
        #expect(solo.raft.snapshot == reference(3) && solo.raft.firstIndex == LogIndex(3))
        solo.turn(.snapshotInstalled(reference(1)))
        #expect(solo.raft.snapshot == reference(3) && solo.raft.commit == LogIndex(3))
    }
}

@Suite struct ReadBehaviourTests {
    @Test
    func `a read during a heartbeat round waits for the next round, ignoring stale responses`() {
        var solo = ReplicationBehaviourTests.leader()
        #expect(
            sent(solo.turn(.read(token: 1))).contains(.heartbeat(Heartbeat(commit: LogIndex(1), round: 1))))
        #expect(sent(solo.turn(.read(token: 2))).isEmpty)
        let first = solo.receive(2, 1, .heartbeatResponse(round: 1))
        #expect(first.contains(.readReady(token: 1, index: LogIndex(1))))
        #expect(sent(first).contains(.heartbeat(Heartbeat(commit: LogIndex(1), round: 2))))
        #expect(solo.receive(3, 1, .heartbeatResponse(round: 1)).isEmpty)
        #expect(
            solo.receive(3, 1, .heartbeatResponse(round: 9)).contains(
                .readReady(token: 2, index: LogIndex(1))))
    }

    @Test func `a follower's ReadIndex is answered at once if it and the leader form a quorum`() {
        var solo = ReplicationBehaviourTests.leader()
        let responses = sent(solo.receive(2, 1, .readIndexRequest(token: 40)))
        #expect(responses == [.readIndexResponse(token: 40, index: LogIndex(1))])
        // A request from an older term proves nothing.
        #expect(
            !sent(solo.receive(2, 0, .readIndexRequest(token: 41))).contains { body in
                if case .readIndexResponse(_, .some) = body { true } else { false }
            })
    }

    @Test func `a follower's ReadIndex request waits until the leader has committed in its term`() {
        var solo = Solo()
        solo.lead()
        #expect(
            !sent(solo.receive(2, 1, .readIndexRequest(token: 40))).contains { body in
                if case .readIndexResponse = body { true } else { false }
            })
    }

    @Test func `a learner's ReadIndex request is not answered at once: learners count in no quorum`() {
        var solo = ReplicationBehaviourTests.leader()
        let bodies = sent(solo.receive(9, 1, .readIndexRequest(token: 40)))
        #expect(bodies.allSatisfy { if case .readIndexResponse = $0 { false } else { true } })
    }

    @Test func `a new leader answers reads only when it has committed in its term`() {
        var solo = Solo()
        solo.lead()
        #expect(sent(solo.turn(.read(token: 1))).isEmpty && !solo.raft.isReady)
        let effects = solo.receive(2, 1, matched(1, after: .origin))
        #expect(
            effects.contains(.committed(LogIndex(1)))
                && sent(effects).contains(.heartbeat(Heartbeat(commit: LogIndex(1), round: 1))))
    }

    @Test func `a follower sends one ReadIndex request per turn and fails reads on a leader change`() {
        var solo = Solo()
        #expect(solo.turn(.read(token: 1)) == [.readFailed(token: 1)])
        _ = solo.receive(2, 1, .heartbeat(Heartbeat(commit: .zero, round: 0)))
        solo.sync()
        let effects = solo.turn(.read(token: 2), .read(token: 3))
        guard case .readIndexRequest(let number)? = sent(effects).first, sent(effects).count == 1 else {
            Issue.record("asks for \(effects)")
            return
        }
        #expect(solo.receive(3, 1, .readIndexResponse(token: number, index: .zero)).isEmpty)
        #expect(solo.receive(2, 1, .readIndexResponse(token: number &+ 1, index: .zero)).isEmpty)
        var answered = solo
        #expect(
            answered.receive(2, 1, .readIndexResponse(token: number, index: .zero))
                == [.readReady(token: 2, index: .zero), .readReady(token: 3, index: .zero)])
        #expect(solo.receive(3, 2, append(.origin, [])).contains(.readFailed(token: 3)))
        #expect(solo.receive(3, 2, .readIndexResponse(token: number, index: .zero)).isEmpty)
    }
}

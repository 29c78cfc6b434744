import Consensus
import Primitives
import Store
import Testing

@testable import Replication

extension [ReplicaEffect] {
    /// The timer commands in the appended entries.
    var timerCommands: [TimerCommand] {
        appended.compactMap { payload in
            guard case .coordinate(.timers(let command)) = (try? Command(decoding: payload))?.operation else {
                return nil
            }
            return command
        }
    }
    /// The numbers of the timers that are fired, command by command.
    var firings: [[UInt64]] {
        timerCommands.compactMap { if case .fire(_, let numbers) = $0 { numbers } else { nil } }
    }
    /// The recorded remaining times, command by command.
    var notes: [[TimerCommand.RemainingTime]] {
        timerCommands.compactMap { if case .elapsed(_, let left) = $0 { left } else { nil } }
    }
}

struct LeaderTimerTests {
    @Test func `a timer fires at its deadline and not before`() {
        var owner = ReplicaHarness.alone()
        owner.grant("a", seconds: 3)
        let timer = owner.replica.keyspace.lease("a")?.timer ?? 0
        let end = owner.now + .seconds(3)
        #expect(owner.live(.milliseconds(2_999)).firings.isEmpty)
        #expect(owner.replica.keyspace.lease("a") != nil)
        #expect(owner.replica.deadline <= end)
        #expect(owner.live(.milliseconds(1)).firings == [[timer]])
        #expect(owner.replica.keyspace.lease("a") == nil && owner.now == end)
        #expect(owner.live(.seconds(5)).timerCommands.isEmpty)
    }

    @Test(arguments: [1, 365])
    func `a long timer fires on time after ten years of uptime, also after a restart`(days: Int) {
        var owner = ReplicaHarness.alone()
        owner.now = owner.now + .seconds(3_650 * 86_400)
        // A jump of the clock counts as an outage, which would extend a lease.
        var enqueue = Enqueue { $0.queue = "q" }
        enqueue.message.delay = Int64(days) * 86_400_000
        let write = Write(
            token: 1, requestID: ReplicaHarness.request(1), operation: .act(enqueue), deadline: .never)
        owner.turn(.write(write))
        owner.settle()
        owner.now = owner.now + .seconds(days * 86_400 - 100)
        owner.turn(.timeout)
        owner.settle()
        owner.replica.restartTimers(at: owner.now)
        #expect(owner.live(.seconds(100)).firings.isEmpty)
        // The recorded remaining time was rounded up.
        #expect(owner.live(.milliseconds(1)).firings.count == 1)
    }

    @Test func `a wall-clock jump on the leader neither expires nor extends a lease`() {
        var owner = ReplicaHarness.alone()
        owner.grant("a", seconds: 10)
        owner.wall = WallTime(milliseconds: owner.wall.milliseconds + 86_400_000)
        #expect(owner.live(.seconds(9)).firings.isEmpty)
        owner.wall = WallTime(milliseconds: 1)
        #expect(owner.live(.seconds(1)).firings.count == 1)
    }

    @Test
    func `a renewal logged before the expiry wins, and one logged after it is rejected`() {
        var owner = ReplicaHarness.alone()
        owner.grant("early", seconds: 3)
        owner.grant("late", seconds: 3)
        _ = owner.live(.milliseconds(2_999))
        // The renewal is not yet durable, and so not applied, when the lease expires.
        owner.turn(owner.lease(1, RenewLease(id: "early", timeToLive: nil)))
        owner.now = owner.now + .milliseconds(1)
        #expect(owner.turn(.timeout).firings.count == 1)
        owner.turn(owner.lease(2, RenewLease(id: "late", timeToLive: nil)))
        let outcomes = owner.settle().compactMap { effect -> Outcome? in
            if case .applied(_, _, let outcome) = effect { outcome } else { nil }
        }
        #expect(owner.replica.keyspace.leases(limit: 9).map(\.id) == ["early"])
        #expect(outcomes.last == .rejected(.coordination(.leaseNotFound("late"))))
        #expect(owner.live(.milliseconds(2_999)).firings.isEmpty)
        #expect(owner.live(.milliseconds(1)).firings.count == 1)
        #expect(owner.replica.keyspace.coordination.timerCount == 0)
    }

    @Test func `only one timer firing is in flight at a time, and it is retried if not applied`() {
        var owner = ReplicaHarness.alone()
        owner.grant("a", seconds: 2)
        owner.now = owner.now + .milliseconds(100)
        owner.grant("b", seconds: 2)
        owner.now = owner.now + .milliseconds(1_900)
        #expect(owner.turn(.timeout).firings.map(\.count) == [1])
        // The disk is slow: nothing is committed.
        owner.now = owner.now + .milliseconds(999)
        #expect(owner.turn(.timeout).firings.isEmpty)
        #expect(owner.replica.keyspace.leases(limit: 9).count == 2, "a lease ends when that is committed")
        owner.now = owner.now + .milliseconds(1)
        #expect(owner.turn(.timeout).firings.map(\.count) == [2])
        owner.settle()
        #expect(owner.replica.keyspace.coordination.timerCount == 0)
        #expect(owner.live(.seconds(5)).timerCommands.isEmpty)
    }

    @Test func `remaining lease time is recorded at most once a second`() {
        var owner = ReplicaHarness.alone()
        for number in 0..<40 {
            owner.grant("l\(number)", seconds: 30)
            _ = owner.live(.milliseconds(77))
        }
        let begin = owner.now
        var times: [Instant] = []
        for _ in 0..<2_000 {
            for left in owner.live(.milliseconds(10)).notes {
                times.append(owner.now)
                #expect(!left.isEmpty)
            }
        }
        #expect(owner.now - begin == .seconds(20))
        #expect(times.count > 5)
        for (a, b) in zip(times, times.dropFirst()) { #expect(b - a >= .milliseconds(990)) }
        // Of 30 seconds, about 23 have gone.
        var limit: Int64 = 0
        owner.replica.keyspace.coordination.forEachTimer { _, duration, left in
            limit = max(limit, left)
            #expect(duration == 30_000)
        }
        #expect(limit < 30_000 - 20_000 + 7_100)
    }

    @Test func `the remaining time of many timers is recorded in small, spaced batches`() {
        var owner = ReplicaHarness.alone()
        let events = (0..<1_000).map { owner.lease(UInt64($0), owner.grantCommand("l\($0)", 30)) }
        owner.turn(events)
        owner.settle()
        var notes: [(at: Instant, numbers: [UInt64])] = []
        for _ in 0..<700 {
            for left in owner.live(.milliseconds(10)).notes { notes.append((owner.now, left.map(\.number))) }
        }
        let limits = owner.replica.limits
        #expect(notes.allSatisfy { $0.numbers.count <= limits.timersPerRecording })
        #expect(
            Set(notes.flatMap { $0.numbers }).count == 1_000 && notes.flatMap { $0.numbers }.count == 1_000)
        for (a, b) in zip(notes, notes.dropFirst()) {
            #expect(b.at - a.at >= limits.recordingInterval - .milliseconds(10))
        }
        #expect(notes.count == 8 && (notes.last?.at ?? .never) - notes[0].at < .milliseconds(400))
    }

    @Test func `the recorded remaining time is never less than the actual remaining time`() {
        var owner = ReplicaHarness.alone()
        owner.grant("a", seconds: 10)
        let end = owner.now + .seconds(10)
        var count = 0
        for _ in 0..<990 {
            for left in owner.live(.milliseconds(10)).notes.flatMap({ $0 }) {
                count += 1
                #expect(.milliseconds(Int(left.milliseconds)) >= end - owner.now)
                #expect(.milliseconds(Int(left.milliseconds)) <= end - owner.now + .milliseconds(11))
            }
        }
        #expect(count == 4)
    }

    @Test func `10,000 leases due at once expire in small batches, interleaved with writes`() {
        var owner = ReplicaHarness.alone()
        let events = (0..<10_000).map { owner.lease(UInt64($0), owner.grantCommand("l\($0)", 60)) }
        owner.turn(events)
        owner.settle()
        #expect(owner.replica.keyspace.coordination.timerCount == 10_000)
        _ = owner.live(.seconds(59))
        owner.now = owner.now + .seconds(1)
        var firings: [[UInt64]] = []
        var answered = 0
        for token in 0..<400 as Range<UInt64> where owner.replica.keyspace.coordination.timerCount > 0 {
            firings += owner.turn(owner.put(20_000 + token)).firings
            answered += owner.sync().answered.count
        }
        #expect(owner.replica.keyspace.coordination.timerCount == 0)
        #expect(firings.allSatisfy { $0.count <= owner.replica.limits.timersPerFiring })
        #expect(firings.flatMap { $0 }.count == 10_000 && Set(firings.flatMap { $0 }).count == 10_000)
        #expect(answered >= firings.count && firings.count > 100)
    }

    @Test func `lease timers wake only the leader, and only while leases exist`() {
        var owner = ReplicaHarness.alone()
        #expect(owner.replica.deadline == owner.replica.raft.deadline)
        owner.grant("a", seconds: 1)
        #expect(owner.replica.deadline < owner.now + .seconds(2))
        owner.turn(owner.lease(5, RevokeLease(id: "a")))
        owner.settle()
        #expect(owner.replica.deadline == owner.replica.raft.deadline)

        var follower = ReplicaHarness()
        follower.follow()
        let grant = Command(
            requestID: ReplicaHarness.request(1), time: follower.wall,
            operation: .act(follower.grantCommand("a", 1)))
        follower.turn(follower.append([grant.encode()], from: NodeID(2), term: Term(1)))
        #expect(follower.replica.keyspace.lease("a") != nil && follower.replica.timers.count == 1)
        #expect(follower.replica.deadline == follower.replica.raft.deadline)
    }

    @Test func `a new leader fires no timers until its first entry is applied`() {
        var owner = ReplicaHarness()
        owner.follow()
        let grant = Command(
            requestID: ReplicaHarness.request(1), time: owner.wall,
            operation: .act(owner.grantCommand("a", 1)))
        let renewal = Command(
            requestID: ReplicaHarness.request(2), time: owner.wall,
            operation: .act(RenewLease(id: "a", timeToLive: nil)))
        owner.turn(owner.append([grant.encode()], from: NodeID(2), term: Term(1)))
        // The renewal is in the log, but this node does not know that it is committed.
        owner.turn(
            owner.append([renewal.encode()], from: NodeID(2), term: Term(1), commit: LogIndex(2)))
        owner.sync()
        owner.now = owner.now + .seconds(5)
        owner.turn(.timeout)
        let next = owner.replica.raft.term.next
        owner.turn(
            owner.message(
                .voteResponse(VoteResponse(granted: true, isPreVote: true)), from: NodeID(2), term: next))
        owner.sync()
        var effects = owner.turn(
            owner.message(.voteResponse(VoteResponse(granted: true, isPreVote: false)), from: NodeID(2)))
        #expect(owner.replica.raft.role == .leader)
        effects += owner.turn(.timeout)
        #expect(effects.firings.isEmpty && owner.replica.keyspace.lease("a") != nil)
        owner.commit()
        let renewed = owner.replica.keyspace.lease("a")?.timer ?? 0
        #expect(owner.replica.timers.deadline(of: renewed) == owner.now + .seconds(1))
    }
}

/// Timers in a cluster of three, on one simulated clock.
struct ClusterTimerTests {
    private final class Fixture {
        let cluster: Cluster
        private var lastToken: UInt64 = 0

        init(seed: UInt64 = 1, limits: Replica.Limits = Replica.Limits()) {
            cluster = Cluster(3, seed: seed, limits: limits)
            awaitLeader()
        }

        func awaitLeader() {
            let isThere = cluster.run(upTo: .seconds(20)) { cluster.leader?.replica.raft.isReady == true }
            #expect(isThere)
        }

        var leader: Node { cluster.leader ?? cluster.nodes[0] }

        func submit(_ operation: Store.Operation) {
            lastToken += 1
            cluster.post(
                .write(
                    Write(
                        token: lastToken, requestID: RequestID(high: 9, low: lastToken), operation: operation,
                        deadline: cluster.now + .seconds(60))),
                to: leader.id)
        }

        /// Grants a lease and waits until the leader has applied it.
        func grant(_ id: String, seconds: Int) {
            submit(.act(GrantLease(LeaseSettings(id: id, timeToLive: Int64(seconds) * 1_000))))
            let isGranted = cluster.run(upTo: .seconds(5)) { self.leader.replica.keyspace.lease(id) != nil }
            #expect(isGranted)
        }

        /// Returns when the lease has ended on some running node.
        func awaitEnd(of id: String, upTo limit: Instant.TimeAmount) -> Instant? {
            let hasEnded = cluster.run(upTo: limit) {
                cluster.nodes.contains {
                    $0.isUp && $0.replica.keyspace.lease(id) == nil
                        && $0.replica.keyspace.coordination.lastNumber > 0
                }
            }
            return hasEnded ? cluster.now : nil
        }

        func remaining(of id: String, on node: Node) -> Instant.TimeAmount? {
            var found: Instant.TimeAmount?
            let timer = node.replica.keyspace.lease(id)?.timer
            node.replica.keyspace.coordination.forEachTimer { number, _, left in
                if number == timer { found = .milliseconds(Int(left)) }
            }
            return found
        }

        func deadline(of id: String, on node: Node) -> Instant? {
            node.replica.keyspace.lease(id).flatMap { node.replica.timers.deadline(of: $0.timer) }
        }
    }

    @Test func `a lease expires promptly after its TTL and is removed on every node`() {
        let fixture = Fixture()
        let begin = fixture.cluster.now
        fixture.grant("a", seconds: 5)
        let granted = fixture.cluster.now
        let end = fixture.awaitEnd(of: "a", upTo: .seconds(10))
        #expect(end.map { $0 >= begin + .seconds(5) && $0 <= granted + .milliseconds(5_050) } == true)
        fixture.cluster.run(for: .milliseconds(500))
        for node in fixture.cluster.nodes {
            #expect(node.replica.keyspace.lease("a") == nil && node.replica.timers.count == 0)
        }
    }

    @Test(arguments: 1...5)
    func `a new leader never shortens a lease and extends it by at most the recorded time`(seed: UInt64)
        throws
    {
        let fixture = Fixture(seed: seed)
        let begin = fixture.cluster.now
        fixture.grant("a", seconds: 10)
        fixture.cluster.run(for: .milliseconds(4_000 + Int(seed) * 700))
        let old = fixture.leader.id
        let promised = try #require(fixture.deadline(of: "a", on: fixture.leader))
        fixture.cluster.crash(old)
        let isElected = fixture.cluster.run(upTo: .seconds(20)) {
            fixture.cluster.leader.map { $0.replica.raft.isReady && $0.replica.upkeep.term != nil } == true
        }
        #expect(isElected)
        let leader = fixture.leader
        let recorded = try #require(fixture.remaining(of: "a", on: leader))
        #expect(recorded < .seconds(10), "something was recorded")
        let deadline = try #require(fixture.deadline(of: "a", on: leader))
        #expect(deadline >= promised, "never shortened")
        #expect(deadline >= begin + .seconds(10))
        #expect(deadline <= fixture.cluster.now + recorded, "prolonged by no more than was recorded")
        let end = try #require(fixture.awaitEnd(of: "a", upTo: .seconds(30)))
        #expect(end >= deadline && end <= deadline + .milliseconds(100))
    }

    @Test func `a deposed leader's timer firing does not expire a lease early`() throws {
        let fixture = Fixture()
        fixture.grant("a", seconds: 10)
        let old = fixture.leader
        fixture.cluster.run(for: .milliseconds(9_900))
        // The isolated leader sees the lease expire, but can't commit its firing.
        fixture.cluster.isolate(old.id)
        fixture.cluster.run(for: .milliseconds(200))
        #expect(old.replica.raft.role == .leader && !old.replica.upkeep.firing.isEmpty)
        let isElected = fixture.cluster.run(upTo: .seconds(20)) {
            fixture.cluster.nodes.contains { $0 !== old && $0.replica.upkeep.term != nil }
        }
        #expect(isElected)
        let leader = try #require(fixture.cluster.nodes.first { $0 !== old && $0.replica.upkeep.term != nil })
        // The lease has also expired by the new leader's clock, so that leader ends it. The old one has not.
        #expect(fixture.awaitEnd(of: "a", upTo: .seconds(5)) != nil)
        #expect(leader.replica.keyspace.lease("a") == nil && old.replica.keyspace.lease("a") != nil)
        // A new lease with the same name is not affected by the old firing.
        fixture.cluster.post(
            .write(
                Write(
                    token: 900, requestID: RequestID(high: 8, low: 1),
                    operation: .act(GrantLease(LeaseSettings(id: "a", timeToLive: 60_000))),
                    deadline: fixture.cluster.now + .seconds(60))),
            to: leader.id)
        fixture.cluster.run(for: .seconds(1))
        fixture.cluster.heal()
        fixture.cluster.run(for: .seconds(2))
        for node in fixture.cluster.nodes { #expect(node.replica.keyspace.lease("a") != nil) }
        #expect(Set(fixture.cluster.nodes.map(\.replica.keyspace.digest)).count == 1)
    }

    @Test(arguments: 1...3)
    func `ten leader changes barely extend a 60-second lease and never shorten it`(
        seed: UInt64
    ) throws {
        let fixture = Fixture(seed: seed)
        let begin = fixture.cluster.now
        fixture.grant("a", seconds: 60)
        let granted = fixture.cluster.now
        for change in 0..<10 {
            fixture.cluster.run(for: .milliseconds(3_000 + change * 137))
            let old = fixture.leader
            let next = try #require(fixture.cluster.nodes.filter { $0 !== old }.dropFirst(change % 2).first)
            let isLeader = fixture.cluster.run(upTo: .seconds(5)) {
                if fixture.cluster.leader === old, old.replica.raft.transferTarget == nil {
                    fixture.cluster.post(.transferLeadership(to: next.id), to: old.id)
                }
                return fixture.cluster.leader === next && next.replica.upkeep.term != nil
            }
            #expect(isLeader)
            let deadline = try #require(fixture.deadline(of: "a", on: next))
            #expect(deadline >= begin + .seconds(60), "never too early")
            #expect(deadline <= granted + .milliseconds(60_300), "change \(change)")
        }
        #expect(fixture.cluster.now < begin + .seconds(59))
        let end = try #require(fixture.awaitEnd(of: "a", upTo: .seconds(30)))
        #expect(end >= begin + .seconds(60) && end <= granted + .milliseconds(60_500))
    }

    @Test func `a renewed lease keeps its full TTL across a leader change`() throws {
        let fixture = Fixture()
        fixture.grant("a", seconds: 10)
        fixture.cluster.run(for: .seconds(9))
        let renewed = fixture.cluster.now
        fixture.submit(.act(RenewLease(id: "a", timeToLive: nil)))
        fixture.cluster.run(for: .seconds(3))
        fixture.cluster.crash(fixture.leader.id)
        fixture.cluster.run(for: .seconds(1))
        let end = try #require(fixture.awaitEnd(of: "a", upTo: .seconds(30)))
        #expect(end >= renewed + .seconds(10) && end <= renewed + .milliseconds(10_500))
    }

    @Test func `after a cluster restart a lease gets its TTL once more, regardless of downtime`()
        throws
    {
        let fixture = Fixture()
        fixture.grant("a", seconds: 30)
        fixture.cluster.run(for: .seconds(20))
        let recorded = try #require(fixture.remaining(of: "a", on: fixture.leader))
        #expect(recorded <= .seconds(13) && recorded >= .seconds(10))
        for node in fixture.cluster.nodes { fixture.cluster.crash(node.id) }
        fixture.cluster.run(for: .seconds(600))
        for node in fixture.cluster.nodes { fixture.cluster.restart(node.id) }
        fixture.awaitLeader()
        let ready: Instant = fixture.cluster.now
        // The next leader neither forgets the grace period nor repeats it.
        fixture.cluster.run(for: .seconds(3))
        fixture.cluster.crash(fixture.leader.id)
        let end = try #require(fixture.awaitEnd(of: "a", upTo: .seconds(60)))
        #expect(end >= ready + .seconds(30) && end <= ready + .milliseconds(30_500))
    }

    @Test(arguments: [0, 3_600_000])
    func `a node that starts a timer late promises no more than the leader has left`(skew: Int64) throws {
        let fixture = Fixture()
        let late = try #require(fixture.cluster.nodes.first { $0 !== fixture.leader })
        late.wallSkew = skew
        fixture.cluster.isolate(late.id)
        fixture.grant("a", seconds: 30)
        fixture.cluster.run(for: .seconds(10))
        fixture.cluster.heal()
        #expect(fixture.cluster.run(upTo: .seconds(5)) { late.replica.keyspace.lease("a") != nil })
        fixture.grant("b", seconds: 30)
        let left = try #require(fixture.deadline(of: "a", on: fixture.leader)) - fixture.cluster.now
        #expect(fixture.cluster.run(upTo: .seconds(5)) { late.replica.keyspace.lease("b") != nil })
        let timer = try #require(late.replica.keyspace.lease("a")).timer
        let promised = late.replica.leastTimeLeft(on: timer, at: fixture.cluster.now)
        #expect(abs(promised - left.milliseconds) < 100)
    }

    @Test func `timers are restored from a snapshot and keep running`() throws {
        var limits = Replica.Limits()
        limits.checkpointLogBytes = 2_000
        let fixture = Fixture(limits: limits)
        fixture.cluster.compactsEagerly = true
        let late = try #require(fixture.cluster.nodes.first { $0 !== fixture.leader })
        fixture.cluster.isolate(late.id)
        fixture.grant("a", seconds: 30)
        let begin = fixture.cluster.now
        for number in 0..<40 {
            fixture.submit(
                .put(
                    key: Array("k\(number)".utf8), value: [UInt8](repeating: 1, count: 100), guard: nil,
                    returnPrevious: false))
            fixture.cluster.run(for: .milliseconds(200))
        }
        fixture.cluster.heal()
        let isThere = fixture.cluster.run(upTo: .seconds(20)) {
            late.installs > 0 && late.replica.keyspace.lease("a") != nil
        }
        #expect(isThere)
        let deadline = try #require(fixture.deadline(of: "a", on: late))
        #expect(deadline >= begin + .seconds(30) && deadline <= fixture.cluster.now + .seconds(30))
        // It becomes the leader, and the lease expires on time.
        fixture.cluster.run(for: .seconds(1))
        let isLeader = fixture.cluster.run(upTo: .seconds(20)) {
            if fixture.leader !== late, fixture.leader.replica.raft.transferTarget == nil {
                fixture.cluster.post(.transferLeadership(to: late.id), to: fixture.leader.id)
            }
            return fixture.cluster.leader === late && late.replica.upkeep.term != nil
        }
        #expect(isLeader)
        let end = try #require(fixture.awaitEnd(of: "a", upTo: .seconds(90)))
        #expect(end >= begin + .seconds(30) && end <= begin + .seconds(65))
    }
}

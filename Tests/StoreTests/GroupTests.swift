import Primitives
import Testing

@testable import Store

extension TimedStore {
    @discardableResult mutating func group(_ command: GroupCommand) -> Outcome {
        apply(.act(command.action))
    }

    @discardableResult mutating func make(
        _ name: String, _ partitions: Int? = nil, _ strategy: GroupStrategy? = nil, revocation: Int64? = nil
    ) -> Outcome {
        group(.configure(name, partitions: partitions, strategy: strategy, revocationTime: revocation))
    }

    @discardableResult mutating func join(_ name: String, _ worker: String, for timeToLive: Int64 = 60_000)
        -> GroupAssignment?
    {
        let outcome = group(.join(name, worker: worker, timeToLive: timeToLive))
        guard case .joined(let assignment, _, _)? = outcome.output(GroupOutcome.self) else { return nil }
        return assignment
    }

    /// Acknowledges a member's generation, which releases its revoked partitions.
    @discardableResult mutating func sync(_ name: String, _ worker: String, _ generation: UInt64? = nil)
        -> Outcome
    {
        let current = keyspace.groupMember(worker, of: name)?.generation ?? 0
        return group(.sync(name, worker: worker, generation: generation ?? current))
    }

    /// Syncs all members until no partition is moving. Returns false if the group does not settle.
    mutating func settle(_ name: String) -> Bool {
        for _ in 0..<4 {
            if keyspace.group(name)?.isSettled ?? true { return true }
            for member in keyspace.groupMembers(of: name) { sync(name, member.worker) }
        }
        return false
    }

    /// Formats a member's assignment, such as `0 3 7`.
    func assignmentText(_ name: String, _ worker: String) -> String {
        guard let assignment = keyspace.assignment(of: worker, in: name) else { return "none" }
        return assignment.partitions.map { "\($0.number)" }.joined(separator: " ")
    }

    /// Formats the owners of all partitions, such as `a a b -`. A moving partition also shows `>` and its
    /// next owner.
    func owners(_ name: String) -> String {
        let members = keyspace.groupMembers(of: name).map(\.worker)
        return keyspace.owners(in: name).map { index in
            (index.owner.map { members[$0] } ?? "-") + (index.next.map { ">" + members[$0] } ?? "")
        }.joined(separator: " ")
    }
}

@Suite struct GroupTests {
    private func refused(_ rejection: GroupRejection) -> Outcome {
        .rejected(.coordination(.group(rejection)))
    }

    @Test func `a partition is reassigned only after its owner has released it`() throws {
        var store = TimedStore()
        store.make("g", 4, .sticky)
        let joined = (store.join("g", "a"), store.join("g", "a"))
        let first = try #require(joined.0)
        #expect(joined.0 == joined.1, "who joins again is told the same")
        #expect(store.owners("g") == "a a a a" && first.partitions.map(\.number) == [0, 1, 2, 3])
        let other = store.join("g", "b")
        let second = try #require(other)
        #expect(second.partitions.isEmpty && second.generation > first.generation)
        #expect(store.owners("g") == "a a a>b a>b" && store.assignmentText("g", "a") == "0 1")
        #expect(store.keyspace.group("g")?.isSettled == false)
        let token = store.keyspace.currentToken(ofPartition: 2, of: "g")
        #expect(token == first.generation, "it is its owner's until it says otherwise")
        #expect(store.sync("g", "a", first.generation).isRefused == true, "it has not seen what it was told")
        #expect(store.owners("g") == "a a a>b a>b")
        #expect(
            store.sync("g", "b", second.generation)
                == .coordinated(
                    .group(.synced(generation: second.generation, released: 0))))
        #expect(
            store.sync("g", "a", second.generation)
                == .coordinated(
                    .group(.synced(generation: second.generation, released: 2))))
        #expect(store.owners("g") == "a a b b" && store.assignmentText("g", "b") == "2 3")
        #expect(store.keyspace.group("g")?.isSettled == true)
        let tokens = (0..<4).compactMap { store.keyspace.currentToken(ofPartition: $0, of: "g") }
        #expect(tokens[0] == token && tokens[1] == token, "what did not move was not disturbed")
        #expect(tokens[2] > second.generation && tokens[3] == tokens[2])
        #expect(store.sync("g", "a").isRefused == false, "once more is no harm")
    }

    @Test func `a member's partitions are reassigned at once when it leaves or expires`() {
        var store = TimedStore()
        store.make("g", 4, .sticky)
        store.join("g", "a", for: 1_000)
        store.join("g", "b", for: 5_000)
        store.advance(900)
        #expect(store.owners("g") == "a a a>b a>b")
        store.advance(200)
        #expect(store.owners("g") == "b b b b")
        store.join("g", "c", for: 5_000)
        #expect(store.group(.leave("g", worker: "b")) == .coordinated(.group(.left("b"))))
        #expect(store.owners("g") == "c c c c" && store.keyspace.leases(limit: 9).count == 1)
        store.advance(6_000)
        #expect(store.owners("g") == "- - - -" && store.keyspace.leases(limit: 9).isEmpty)
        #expect(store.keyspace.currentToken(ofPartition: 0, of: "g") == nil)
    }

    @Test func `a member is evicted after the revocation timeout, which new revocations restart`() {
        var store = TimedStore()
        store.make("g", 6, .sticky, revocation: 1_000)
        store.join("g", "a")
        store.join("g", "b")
        store.advance(900)
        store.join("g", "c")
        store.advance(900)
        #expect(store.keyspace.groupMember("a", of: "g")?.isRevoking == true)
        store.advance(200)
        #expect(store.owners("g").contains("a") == false && store.keyspace.group("g")?.isSettled == true)
        #expect(store.sync("g", "a", 1) == refused(.memberNotFound("g", worker: "a")))
        #expect(store.join("g", "a")?.partitions.isEmpty == true, "it may come back, as any other")
    }

    @Test func `a member whose revocation is cancelled keeps its partitions and is not evicted`() {
        var store = TimedStore()
        store.make("g", 4, .roundRobin, revocation: 1_000)
        store.join("g", "a")
        store.join("g", "b")
        #expect(store.owners("g") == "a a>b a a>b")
        store.group(.leave("g", worker: "b"))
        #expect(store.owners("g") == "a a a a" && store.assignmentText("g", "a") == "0 1 2 3")
        store.advance(5_000)
        #expect(store.keyspace.groupMember("a", of: "g")?.isRevoking == false, "nor is it put out")
    }

    @Test func `the sticky strategy moves the minimum number of partitions`() {
        var store = TimedStore()
        store.make("g", 64, .sticky)
        var before = store.keyspace.owners(in: "g").map(\.token)
        for count in 1...9 {
            store.join("g", "w\(count)")
            #expect(store.settle("g") == true)
            let tokens = store.keyspace.owners(in: "g").map(\.token)
            #expect(zip(before, tokens).count { $0 != $1 } == 64 / count, "with \(count)")
            before = tokens
        }
        let own = store.keyspace.assignment(of: "w4", in: "g")?.partitions.count
        store.group(.leave("g", worker: "w4"))
        #expect(store.keyspace.group("g")?.isSettled == true, "nobody else has to give anything up")
        let tokens = store.keyspace.owners(in: "g").map(\.token)
        #expect(zip(before, tokens).count { $0 != $1 } == own)
    }

    @Test func `consistent hashing moves partitions only to joining or from leaving members`() {
        var store = TimedStore()
        store.make("g", 256, .consistentHash)
        for number in 1...50 { store.join("g", "worker-\(number)") }
        #expect(store.settle("g") == true)
        let counts = store.keyspace.groupMembers(of: "g").compactMap {
            store.keyspace.assignment(of: $0.worker, in: "g")?.partitions.count
        }
        // With 256 balls in 50 bins, the mean is 5.1 and the median of the fullest bin is 12.
        #expect(counts.reduce(0, +) == 256 && (counts.max() ?? 99) <= 16)
        let before = store.keyspace.owners(in: "g").map(\.token)
        store.join("g", "one more")
        #expect(store.settle("g") == true)
        let moved = zip(before, store.keyspace.owners(in: "g")).filter { $0 != $1.token }
        let own = store.keyspace.assignment(of: "one more", in: "g")?.partitions.count
        #expect(moved.count == own)
    }

    /// Uses names that differ in the last letter, as worker names typically do.
    @Test func `consistent hashing distributes partitions evenly`() {
        for (members, partitions) in [(8, 4_096), (50, 4_096), (3, 1_024)] {
            let shares = PartitionAssignor(
                targets: [Int?](repeating: nil, count: partitions),
                owners: [Int?](repeating: nil, count: partitions),
                members: (0..<members).map { "w\($0 + 10)" }, newcomers: []
            ).assign(by: .consistentHash)
            let mean = Double(partitions) / Double(members)
            let excess = (0..<members).map { member in
                let difference = Double(shares.count { $0 == member }) - mean
                return difference * difference / mean
            }.reduce(0, +)
            // Pearson's chi-squared, whose mean is the number of members minus one.
            #expect(excess < 2 * Double(members) + 10, "\(members): \(excess)")
        }
    }

    @Test func `a lower revocation timeout applies only to members that join afterwards`() {
        var store = TimedStore()
        store.make("g", 2, revocation: 20_000)
        store.join("g", "a")
        store.make("g", revocation: 1_000)
        store.join("g", "b")
        store.advance(19_999)
        #expect(store.owners("g") == "a a>b")
        store.advance(1)
        #expect(store.owners("g") == "b b")
        store.join("g", "c")
        store.advance(1_000)
        #expect(store.owners("g") == "c c")
    }

    @Test func `a repeated join gets the partitions that the member has now`() {
        var store = TimedStore()
        store.make("g", 2)
        let first = store.group(.join("g", worker: "a", timeToLive: 60_000))
        store.join("g", "b")
        guard case .joined(let assignment, _, _)? = store.keyspace.updating(first).output(GroupOutcome.self)
        else { return #expect(Bool(false)) }
        #expect(assignment.partitions.map(\.number) == [0])
    }

    @Test func `group settings can change, but not the partition count while there are members`() {
        var store = TimedStore()
        #expect(store.join("g", "a") == nil)
        store.make("g")
        let group = store.keyspace.group("g")
        #expect(group?.partitions == 64 && group?.strategy == .sticky && group?.revocationTimeout == 30_000)
        store.make("g", 4)
        store.join("g", "a")
        store.join("g", "b")
        #expect(store.settle("g") == true)
        #expect(store.owners("g") == "a a b b")
        #expect(store.make("g", 5) == refused(.hasMembers("g", 2)))
        #expect(store.make("g", 4, .roundRobin, revocation: 5).isRefused == false)
        #expect(store.owners("g") == "a a>b b>a b" && store.keyspace.group("g")?.revocationTimeout == 5)
        #expect(store.group(.delete("g")) == .coordinated(.group(.deleted(members: 2))))
        store.advance(1_000_000)
        #expect(store.keyspace.coordination.resourceRowCount == 0 && store.deadlines.isEmpty)
        for command in [
            GroupCommand.delete("g"), .leave("g", worker: "a"), .sync("g", worker: "a", generation: 1),
            .join("g", worker: "a", timeToLive: 1),
        ] { #expect(store.group(command) == refused(.notFound("g"))) }
    }

    @Test func `joining a group beyond the member limit is rejected`() {
        var store = TimedStore()
        store.make("g", 1)
        store.join("g", "w")
        // Insert the rows directly, because that many joins would be slow.
        for number in 1..<Limits.groupMembers {
            let member = GroupMember {
                ($0.worker, $0.lease, $0.generation) = ("x\(number)", "none", 1)
                $0.number = UInt64(1_000_000 + number)
            }
            store.keyspace.coordination.set(.member(member.worker, of: "g"), member)
        }
        #expect(
            store.group(.join("g", worker: "y", timeToLive: 1))
                == refused(.tooManyMembers(Limits.groupMembers)))
        #expect(store.join("g", "w")?.partitions.count == 1, "who is in stays in")
    }

    @Test func `group commands round-trip through their encoding, and invalid ones are rejected`() {
        func read(_ command: GroupCommand) -> GroupCommand? {
            var writer = ByteWriter()
            command.action.encode(into: &writer)
            var reader = ByteReader(writer.take())
            let family = try? reader.byte()
            let read = try? AnyAction(family: family ?? 0, reading: &reader)
            return reader.isAtEnd && read == command.action ? command : nil
        }
        for command in [
            GroupCommand.configure("é", partitions: 4_096, strategy: .consistentHash, revocationTime: 1),
            .configure("g", partitions: nil, strategy: nil, revocationTime: nil),
            .join("g", worker: "w", timeToLive: 1), .sync("g", worker: "w", generation: .max),
            .leave("g", worker: "w"), .delete("g"),
        ] { #expect(read(command) == command) }
        for command in [
            GroupCommand.configure("g", partitions: 0, strategy: nil, revocationTime: nil),
            .configure("g", partitions: 4_097, strategy: nil, revocationTime: nil),
            .configure("g", partitions: nil, strategy: nil, revocationTime: 0),
            .join("g", worker: "w", timeToLive: 0), .join("", worker: "w", timeToLive: 1),
            .leave("g", worker: "a\u{0}"),
        ] { #expect(read(command) == nil) }
    }
}

extension Outcome {
    fileprivate var isRefused: Bool { if case .rejected = self { true } else { false } }
}

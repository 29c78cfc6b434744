import Primitives
import Testing

@testable import Store

@Suite struct KeyspaceDivisionTests {
    private static let plan: DivisionPlan = DivisionPlan { $0.sharding.count = 4 }
    private static let names: [String] = (0..<12).map { "name\($0)" }

    private func shard(of name: String) -> Int { Self.plan.sharding.shard(of: Array(name.utf8)) }

    private func obstacle(in store: TimedStore) -> String? {
        do { _ = try store.keyspace.divided(as: 0, by: Self.plan) } catch { return error.reason }
        return nil
    }

    private func put(_ key: String, _ lease: LeaseChoice) -> Operation {
        .leasedPut(key: Array(key.utf8), value: [49], guard: nil, returnPrevious: false, lease: lease)
    }

    private func fill(_ store: inout TimedStore, under name: String) {
        store.apply(put(name, .dedicated(milliseconds: 20_000)))
        store.apply(.act(GrantLease(LeaseSettings(id: name, timeToLive: 10_000))))
        store.apply(.act(AcquireLock(LockRequest(LockID(.lock, name), lease: name))))
        let waiter: RequestID = store.nextRequest()
        store.apply(.act(AcquireLock(LockRequest(LockID(.lock, name), wait: 60_000))), id: waiter)
        let renewal: RenewWaiters = RenewWaiters {
            ($0.lease, $0.lifetime, $0.joining) = (RequestID(high: 9, low: 9), 30_000, [waiter])
        }
        store.apply(.act(renewal))
        store.queue(.configure(name, QueueSettings { $0.retention = 64_000 }))
        for text in ["x", "y"] { _ = store.enqueue(name, NewMessage { $0.dedupe = text }) }
        _ = store.receive(name)
        store.apply(.act(Publish { $0.topic = name }))
        store.apply(.act(Subscribe { ($0.topic, $0.subscriber) = (name, "reader") }))
        store.barrier(.configure(name, BarrierSettings(parties: 2, timeToLive: 50_000)))
        store.barrier(.arrive(name, Arrival { ($0.member, $0.wait) = ("party", 5_000) }))
        store.apply(.act(RegisterParticipant(name: name, home: "n1", moves: false, timeToLive: 15_000)))
        store.keyspace.coordination.add(
            SequenceMessage { $0.envelope = MessageEnvelope() }, to: name, for: 9_000)
    }

    @Test(arguments: 1...5 as ClosedRange<UInt64>)
    func `children have the keys and the history of their parent`(seed: UInt64) throws {
        var random: TestRandom = TestRandom(seed: seed)
        var parent: Keyspace = Keyspace(limits: Limits(), leafCapacity: 4, innerCapacity: 4)
        parent.apply(
            .act(SetSizeLimit { $0.limit = SizeLimit { ($0.maxBytes, $0.share) = (1 << 30, 1 << 30) } }))
        for step in 0..<600 {
            let key: [UInt8] = random.key()
            let operation: Operation =
                switch random.below(12) {
                case 0: .deleteRange(.prefix(key))
                case 1, 2: .delete(key: key, guard: nil, returnPrevious: false, mustExist: false)
                default: .put(key: key, value: random.value(), guard: nil, returnPrevious: false)
                }
            parent.apply(step == 598 ? .compact(Revision(100)) : operation, time: Int64(1_000 + step))
        }
        var children: [Keyspace] = try parent.divided(as: 0, by: Self.plan)
        #expect(children.map(\.historyBytes).reduce(0, +) == parent.historyBytes)
        #expect(children.map(\.sizeLimit.share).reduce(0, +) <= parent.sizeLimit.maxBytes)
        for (index, child) in children.enumerated() {
            #expect(try child.restored().digest == child.digest)
            #expect(
                child.oldestTime == parent.oldestTime && child.requestOutcomeCount == (index == 0 ? 601 : 0))
            for revision in stride(from: 100, through: parent.revision.rawValue, by: 7).map({ Revision($0) })
            {
                let all: [Item] = try parent.range(.all, at: revision).get().items
                let expected: [Item] = all.filter { Self.plan.sharding.shard(of: $0.key) == index }
                #expect(try child.range(.all, at: revision).get().items == expected)
            }
        }
        parent = Keyspace()
        for index in children.indices {
            children[index].dropHistory()
            #expect(children[index].historyBytes == 0 && children[index].historyCount == 0)
        }
    }

    @Test func `a child has exactly the resources of its names, with their timers`() throws {
        var parent: TimedStore = TimedStore()
        for name in Self.names { fill(&parent, under: name) }
        let children: [Keyspace] = try parent.keyspace.divided(as: 0, by: Self.plan)
        for (index, var child) in children.enumerated() {
            var model: TimedStore = TimedStore()
            for name in Self.names where shard(of: name) == index { fill(&model, under: name) }
            for kind in (1...UInt8.max).compactMap(RowKind.init) where kind != .shardIndex {
                let expected: Int = model.keyspace.coordination.count(RowKey(kind))
                #expect(child.coordination.count(RowKey(kind)) == expected, "\(kind) in child \(index)")
            }
            #expect(try child.restored().digest == child.digest)
            for name in Self.names where shard(of: name) == index {
                let token: UInt64 = try #require(parent.keyspace.currentToken(of: LockID(.lock, name)))
                #expect(child.currentToken(of: LockID(.lock, name)) == token)
                #expect(child.queue(name) == parent.keyspace.queue(name))
                child.apply(.act(RevokeLease(id: name)))
                let next: UInt64 = try #require(child.currentToken(of: LockID(.lock, name)))
                #expect(next > parent.keyspace.coordination.lastToken)
            }
        }
    }

    @Test func `a retry is applied by no child, even if its record did not fit`() throws {
        var parent: Keyspace = Keyspace()
        var budget: CacheBudget = CacheBudget(memoryLimit: 64 << 20)
        budget.idempotencyRecords = 20_000
        parent.apply(.act(SetCacheBudget { $0.budget = budget }))
        func send(_ number: UInt64, to store: inout Keyspace) -> Outcome {
            let command: Command = Command(
                requestID: RequestID(high: 2, low: number), time: WallTime(milliseconds: 1_000),
                operation: ShardGroup.put("k"),
                idempotencyKey: IdempotencyKey(key: "\(number)", fingerprint: 1))
            return store.apply(command, index: store.appliedIndex.next, term: Term(1))
        }
        let outcomes: [Outcome] = (0..<50).map { send($0, to: &parent) }
        for var child in try parent.divided(as: 0, by: Self.plan) {
            #expect(try child.restored().digest == child.digest)
            #expect(send(49, to: &child).original == outcomes[49])
            #expect(send(0, to: &child) == .rejected(.coordination(.outcomeEvicted)))
        }
    }

    @Test func `what can't be divided is named`() throws {
        let first: String = Self.names[0]
        let other: String = try #require(Self.names.first { shard(of: $0) != shard(of: first) })
        var store: TimedStore = TimedStore()
        store.apply(.act(GrantLease(LeaseSettings(id: "both", timeToLive: 10_000))))
        store.apply(put(first, .existing("both")))
        #expect(obstacle(in: store) == nil)
        store.apply(.act(AcquireLock(LockRequest(LockID(.lock, other), lease: "both"))))
        #expect(obstacle(in: store)?.hasPrefix("the lease 'both'") == true)
        store.queue(.configure(first, QueueSettings { $0.deadLetter = other }))
        #expect(obstacle(in: store)?.hasPrefix("the queue '\(first)'") == true)
        store.apply(.act(PutGroup { $0.group = "workers" }))
        #expect(obstacle(in: store)?.hasPrefix("it has groups") == true)
    }
}

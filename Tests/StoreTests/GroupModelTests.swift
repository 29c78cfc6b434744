import Primitives
import Testing

@testable import Store

/// A member's own view. It works on its last assignment, and stops revoked partitions only just before it
/// acknowledges them. The model is independent of the store's assignment strategy.
private struct Worker {
    var generation: UInt64
    var assigned: Set<Int>
    var works: Set<Int>
}

/// Workers that join, leave, crash, pause and respond late at random.
private struct GroupTrial {
    static let names = (0..<7).map { "w\($0)" }
    var store = TimedStore()
    var random: TestRandom
    var strategy: GroupStrategy
    var workers: [String: Worker] = [:]
    /// The greatest token of each partition, with its owner.
    var tokens: [Int: (token: UInt64, owner: String)] = [:]
    var seen: [String: Int] = [:]

    init(seed: UInt64, _ strategy: GroupStrategy) {
        random = TestRandom(seed: seed)
        self.strategy = strategy
        store.make("g", 23, strategy, revocation: 700)
    }

    mutating func step() throws {
        let name = Self.names[random.below(Self.names.count)]
        switch random.below(20) {
        case 0..<4:
            store.join("g", name, for: Int64(200 + random.below(3_000)))
            receiveAssignment(name)
        case 4: store.group(.leave("g", worker: name))
        case 5..<10: receiveAssignment(name)
        case 10..<15: acknowledge(name)
        case 15:
            if random.below(8) == 0 {
                strategy = GroupStrategy.allCases[random.below(3)]
                store.make("g", 23, strategy)
            }
        case 16:
            let isSame = try store.restore()
            #expect(isSame)
        default: store.advance(Int64(random.below(400)))
        }
        check()
    }

    /// Delivers the current assignment to a worker, which starts its new partitions.
    mutating func receiveAssignment(_ name: String) {
        guard let assignment = store.keyspace.assignment(of: name, in: "g") else { return }
        let assigned = Set(assignment.partitions.map(\.number))
        let works = workers[name]?.works ?? []
        workers[name] = Worker(
            generation: assignment.generation, assigned: assigned, works: works.union(assigned))
    }

    mutating func acknowledge(_ name: String) {
        guard var worker = workers[name] else {
            #expect(store.sync("g", name).isRefused == true)
            return
        }
        worker.works = worker.assigned
        workers[name] = worker
        let current = store.keyspace.groupMember(name, of: "g")?.generation
        let outcome = store.sync("g", name, worker.generation)
        #expect(outcome.isRefused == (worker.generation != current))
        if case .synced(_, let released)? = outcome.output(GroupOutcome.self) {
            seen["released", default: 0] += released
        } else {
            seen["late", default: 0] += 1
        }
    }

    mutating func check() {
        let members = store.keyspace.groupMembers(of: "g")
        let names = members.map(\.worker)
        // A worker stops before its lease ends.
        for name in workers.keys where !names.contains(name) {
            workers[name] = nil
            seen["gone", default: 0] += 1
        }
        var owners: [Int: String] = [:]
        for (name, worker) in workers {
            for partition in worker.works {
                #expect(
                    owners[partition] == nil, "\(partition) is with \(name) and \(owners[partition] ?? "")")
                owners[partition] = name
            }
        }
        let places = store.keyspace.owners(in: "g")
        for (partition, index) in places.enumerated() {
            guard let owner = index.owner.map({ names[$0] }) else {
                #expect(names.isEmpty, "\(partition) has no owner")
                continue
            }
            #expect(owners[partition] == nil || owners[partition] == owner)
            if let last = tokens[partition], last.owner != owner {
                #expect(index.token > last.token)
            }
            tokens[partition] = (index.token, owner)
        }
        let moving = places.count { $0.next != nil }
        #expect(store.keyspace.group("g")?.moving == moving)
        #expect(
            members.count(where: \.isRevoking) == Set(places.filter { $0.next != nil }.map(\.owner)).count)
        if moving == 0, !names.isEmpty { checkAssignment(places.compactMap(\.owner), names) }
        for step in store.steps {
            guard case .member(_, _, let from, let to, let cause) = step else { continue }
            #expect(cause.steps.contains { $0.from == from && $0.to == to }, "\(cause) \(from) \(to)")
            seen["\(cause)", default: 0] += 1
        }
        store.steps = []
    }

    /// Checks that the settled assignment matches the strategy.
    mutating func checkAssignment(_ owners: [Int], _ names: [String]) {
        seen["settled", default: 0] += 1
        switch strategy {
        case .roundRobin: #expect(owners == owners.indices.map { $0 % names.count })
        case .consistentHash:
            for (partition, owner) in owners.enumerated() {
                let weights = names.map { PartitionAssignor.weight(fnv1a($0.utf8), partition) }
                #expect(weights[owner] == weights.max())
            }
        case .sticky:
            let counts = names.indices.map { name in owners.count { $0 == name } }
            #expect((counts.max() ?? 0) - (counts.min() ?? 0) <= 1, "\(counts)")
        }
    }
}

@Suite struct GroupModelTests {
    @Test(arguments: 1...3, GroupStrategy.allCases)
    func `no two members ever own the same partition, and groups settle`(
        seed: UInt64, strategy: GroupStrategy
    ) throws {
        var trial = GroupTrial(seed: seed, strategy)
        for _ in 0..<800 { try trial.step() }
        for what in ["released", "late", "gone", "told", "acknowledged", "spared", "settled"] {
            #expect(trial.seen[what, default: 0] > 0, "\(what) never happened")
        }
        trial.store.join("g", "w0")
        let isSettled = trial.store.settle("g")
        #expect(isSettled)
        trial.store.group(.delete("g"))
        trial.store.advance(1_000_000)
        #expect(trial.store.keyspace.coordination.resourceRowCount == 0, "something is left over")
        #expect(trial.store.keyspace.coordination.resourceBytes == 0 && trial.store.deadlines.isEmpty)
    }
}

extension Outcome {
    fileprivate var isRefused: Bool { if case .rejected = self { true } else { false } }
}

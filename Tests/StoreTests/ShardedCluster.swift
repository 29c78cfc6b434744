import Primitives
import Testing

@testable import Store

/// Runs both planners on a catalogue with the namespace `s`. Groups finish their moves after random delays.
struct ShardedCluster {
    var catalogue: Catalogue
    var observed: ShardObservations = ShardObservations()
    var random: SeededRandom
    private let zoneCount: Int
    private var nodeCount: Int
    private(set) var shardMoves: [MoveShard] = []
    private(set) var replicaMoves: [MoveReplica] = []

    init(nodes: Int, shards: Int = 48, zones: Int = 0, sharesGroups: Bool = true, seed: UInt64 = 1) {
        catalogue = Catalogue(nodes: nodes)
        random = SeededRandom(seed: seed)
        zoneCount = zones
        nodeCount = nodes
        for node in 1...nodes { report(node) }
        var create: PutNamespace = PutNamespace()
        create.name = "s"
        create.sharding = Sharding { $0.count = shards }
        create.sharesGroups = sharesGroups
        #expect(catalogue.run(create) == nil)
    }

    var state: Keyspace { catalogue.store.keyspace }
    var shards: [Namespace] { state.shards(of: "s") }
    /// The number of shards in each group.
    var counts: [Int] {
        let shards: [Namespace] = shards
        return state.groups().map { group in shards.count { $0.group == group.group } }
    }
    var usedNodes: [NodeID] { state.groups().flatMap(\.replicas).map(\.node).sorted() }
    var isDisjoint: Bool { Set(usedNodes).count == usedNodes.count }

    mutating func report(_ node: Int, memoryLimit: Int = 8 << 30) {
        var action: ReportNode = ReportNode()
        action.node = NodeID(UInt64(node))
        action.report.zone = zoneCount == 0 ? "" : "z\(node % zoneCount)"
        action.report.memoryLimit = memoryLimit
        _ = catalogue.run(action)
    }

    mutating func grow(to count: Int) {
        for node in nodeCount + 1...count {
            catalogue.add("n\(node)")
            report(node)
        }
        nodeCount = count
    }

    mutating func setLoads(_ load: (Int, inout SeededRandom) -> ShardLoad) {
        for (index, shard) in shards.enumerated() { observed.loads[shard.shardID] = load(index, &random) }
    }

    mutating func change(_ name: String, _ edit: (inout PutNamespace) -> Void) {
        var update: PutNamespace = PutNamespace()
        update.name = name
        update.isUpdate = true
        edit(&update)
        #expect(catalogue.run(update) == nil)
    }

    /// Applies one plan, and returns whether it had an action.
    @discardableResult mutating func plan() -> Bool {
        let groups: [Namespace] = state.groups()
        var shardPlanner: ShardPlanner = ShardPlanner(
            state, groups: groups, shards: shards, observed: observed)
        let plan: ShardPlan = shardPlanner.plan()
        var planner: PlacementPlanner = PlacementPlanner(
            state, namespaces: groups, silence: observed.silence, held: plan.heldGroups)
        let moves: [MoveReplica] = planner.plan()
        for action in plan.additions { #expect(catalogue.run(action) == nil) }
        for action in plan.moves { #expect(catalogue.run(action) == nil) }
        for action in plan.removals { #expect(catalogue.run(action) == nil) }
        for action in moves { #expect(catalogue.run(action) == nil) }
        #expect(!plan.isPending(in: state))
        shardMoves += plan.moves
        replicaMoves += moves
        return !plan.isEmpty || !moves.isEmpty
    }

    /// Plans and finishes moves until none is left. The recorded moves are then those of this call.
    mutating func settle() {
        shardMoves = []
        replicaMoves = []
        for _ in 0..<300 {
            let hasPlanned: Bool = plan()
            let changing: [Namespace] = state.groups().filter { !$0.isSettled }
            let moving: [Namespace] = shards.filter { $0.residence.destination != nil }
            guard hasPlanned || !changing.isEmpty || !moving.isEmpty else { return }
            for group in changing where random.next(below: 4) > 0 { catalogue.settle(group.name) }
            for shard in moving where random.next(below: 4) > 0 {
                _ = catalogue.run(EndShardMove(of: shard, hasArrived: true))
            }
        }
        Issue.record("placement does not settle")
    }
}

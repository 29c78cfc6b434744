import Consensus
import Primitives

extension ModelChecker {
    /// The breadth-first search. States are numbered in discovery order, and only each state's digest, parent
    /// and action are stored (24 bytes plus hash table overhead).
    ///
    /// A state is rebuilt by replaying the actions that led to it. Consecutive states share most of that
    /// path, so rebuilding costs about one step per state.
    struct Explorer: ~Copyable {
        let bounds: Bounds
        /// The node permutations used for symmetry reduction, starting with the identity.
        let permutations: [UInt64]
        var members: InternTable<Member>
        var summaries: [Summary] = []
        var messages: InternTable<Message>
        var headers: [Header] = []
        var outcomes = OutcomeTable()

        private var visited = VisitedSet()
        /// Each state's parent, and the action that led from it.
        private(set) var parents: [UInt32] = []
        private(set) var actions: [UInt32] = []
        /// The setup steps that produced the initial state, such as electing a leader.
        private(set) var prelude: [Action] = []
        /// The states on the path from the initial state to the one being expanded.
        private var path: [(state: Int, world: World)] = []
        /// The node summaries of the state being expanded.
        private var currentNodes: [Summary] = []
        /// The effect of the last step, stored here to avoid an allocation per step.
        var change: Change
        /// Reusable scratch space for digests.
        var order: [UInt64] = []
        var newGhostSums: [UInt64] = []

        private(set) var depth = 0
        private(set) var expanded = 0
        var transitions = 0
        private(set) var violation: (state: Int, action: Action?, breach: InvariantFailure)?
        /// An extra check of each new state, for tests.
        var extraCheck: ((borrowing WorldView) -> String?)?
        /// Called with the state and the step before the Raft core runs, so that a crash in the core can be
        /// traced to that step.
        var beforeRun: ((_ state: Int, _ step: UInt32) -> Void)?

        init(_ bounds: Bounds, _ search: Search = Search()) {
            self.bounds = bounds
            extraCheck = search.extraCheck
            beforeRun = search.beforeRun
            change = Change(bounds.order)
            permutations = Self.permutations(of: bounds.nodes, merging: bounds.usesSymmetryReduction)
            members = InternTable(names: permutations)
            messages = InternTable(names: permutations)
            order = [UInt64](repeating: 0, count: 2 * permutations.count)
            prepare()
        }

        var states: Int { parents.count }

        /// Returns all permutations of the node ids, starting with the identity.
        private static func permutations(of count: Int, merging: Bool) -> [UInt64] {
            guard merging && count <= 4 else { return [StateHasher.identityPermutation] }
            var result: [UInt64] = []
            func extend(_ chosen: [UInt64]) {
                if chosen.count == count {
                    var permutations = StateHasher.identityPermutation
                    for (index, name) in chosen.enumerated() {
                        let shift = UInt64(8 * (index + 1))
                        permutations = permutations & ~(0xff << shift) | name << shift
                    }
                    result.append(permutations)
                }
                for name in 1...UInt64(count) where !chosen.contains(name) { extend(chosen + [name]) }
            }
            extend([])
            return result
        }
    }
}

// MARK: The search

extension ModelChecker.Explorer {
    /// Creates the initial state.
    private mutating func prepare() {
        var world = ModelChecker.World(bounds.order)
        for node in 1...UInt64(bounds.nodes) {
            world.members.append(UInt32(number(of: ModelChecker.Member(founding: NodeID(node), bounds))))
        }
        world.sums = [UInt64](repeating: 0, count: members.stride)
        for member in world.members {
            for half in 0..<members.stride {
                world.sums[half] &+= members.digests[Int(member) * members.stride + half]
            }
        }
        world.ghost.digests(bounds.nodes, under: permutations, into: &world.ghostSums)
        if bounds.start == .led { elect(&world) }
        parents.append(0)
        actions.append(0)
        _ = visited.insert(digest(of: world))
        path = [(0, world)]
    }

    /// Elects node 1 and delivers all messages in order until none is in flight.
    private mutating func elect(_ world: inout ModelChecker.World) {
        func perform(_ action: ModelChecker.Action, _ explorer: inout ModelChecker.Explorer) -> Bool {
            guard explorer.evaluate(world, action) else { return false }
            if let failure = explorer.change.failure { explorer.violation = (0, nil, failure) }
            explorer.apply(to: &world)
            explorer.prelude.append(action)
            return true
        }
        _ = perform(ModelChecker.Action(.timeout, node: 0), &self)
        while let flight = world.network.flights.first, violation == nil {
            guard !perform(ModelChecker.Action(delivering: flight), &self) else { continue }
            // The message has no effect, so drop it.
            drop(flight, from: &world)
        }
        world.ghost.resetBudgets()
        world.ghost.digests(bounds.nodes, under: permutations, into: &world.ghostSums)
    }

    /// Expands states until none remain, an invariant fails, `limit` states are known, memory exceeds
    /// `bytes`, or the callback returns false. The callback runs every few thousand states.
    mutating func run(
        states limit: Int, bytes: Int, _ shouldContinue: (ModelChecker.Progress) -> Bool
    ) -> ModelChecker.Ending {
        var end = 1
        while violation == nil {
            if expanded == states { return .complete }
            if states >= limit { return .states }
            if expanded == end {
                depth += 1
                end = states
            }
            if expanded & 0xfff == 0 {
                let progress = progress
                if progress.bytes > bytes { return .memory }
                if !shouldContinue(progress) { return .interrupted }
            }
            visit(expanded)
            expand(expanded)
            expanded += 1
        }
        return .violation
    }

    /// Rebuilds the global state numbered `state`, and makes it the last element of `path`.
    private mutating func visit(_ state: Int) {
        var steps: [(state: Int, action: ModelChecker.Action)] = []
        var ancestor = state
        var index = depth
        while path.count <= index || path[index].state != ancestor {
            steps.append((ancestor, ModelChecker.Action(code: actions[ancestor])))
            ancestor = Int(parents[ancestor])
            index -= 1
        }
        for step in steps.reversed() {
            index += 1
            if path.count == index { path.append(path[index - 1]) }
            var world = ModelChecker.World(bounds.order)
            swap(&world, &path[index].world)
            world.assign(path[index - 1].world)
            _ = evaluate(world, step.action)
            apply(to: &world)
            swap(&world, &path[index].world)
            path[index].state = step.state
        }
    }

    private mutating func expand(_ state: Int) {
        var world = ModelChecker.World(bounds.order)
        swap(&world, &path[depth].world)
        currentNodes.removeAll(keepingCapacity: true)
        for member in world.members { currentNodes.append(summaries[Int(member)]) }
        chooseNodeSteps(world, from: state)
        chooseArrivals(world, from: state)
        swap(&world, &path[depth].world)
    }

    /// Takes a step and records the resulting state if it is new. Returns whether the step was enabled.
    @discardableResult
    mutating func attempt(_ action: ModelChecker.Action, in world: ModelChecker.World, from state: Int)
        -> Bool
    {
        guard violation == nil else { return false }
        transitions += 1
        guard evaluate(world, action) else { return false }
        if let failure = change.failure {
            violation = (state, action, failure)
            return true
        }
        guard visited.insert(changedDigest(of: world)) else { return true }
        parents.append(UInt32(state))
        actions.append(action.code)
        currentNodes[change.node] = summaries[Int(change.member)]
        if let failure = ModelChecker.Invariants.failure(in: currentNodes, changed: change.node, change.ghost)
        {
            violation = (state, action, failure)
        }
        currentNodes[change.node] = summaries[Int(world.members[change.node])]
        if extraCheck != nil && violation == nil { runExtraCheck(world, action, from: state) }
        return true
    }

    private mutating func runExtraCheck(
        _ world: ModelChecker.World, _ action: ModelChecker.Action, from state: Int
    ) {
        var next = world
        apply(to: &next)
        let view = ModelChecker.WorldView(
            nodes: next.members.map { members[Int($0)].raft }, committed: next.ghost.committedCount,
            messages: next.network.flights.map { messages[$0.message] })
        if let text = extraCheck?(view) {
            violation = (state, action, ModelChecker.InvariantFailure(invariant: "further check", text: text))
        }
    }

    /// Returns the steps from the initial state to `state`.
    func steps(to state: Int) -> [ModelChecker.Action] {
        var result: [ModelChecker.Action] = []
        var ancestor = state
        while ancestor != 0 {
            result.append(ModelChecker.Action(code: actions[ancestor]))
            ancestor = Int(parents[ancestor])
        }
        return result.reversed()
    }

    /// A deterministic estimate of the search's memory use in bytes.
    var bytes: Int {
        let perMember = 8 * members.stride + 2500
        return visited.bytes + 12 * states + 60 * outcomes.count + perMember * members.count
            + 400 * messages.count
    }
}

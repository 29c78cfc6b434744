// Builds search queries from histories.

/// A model and a search problem, with each operation's index in the original history.
struct SearchQuery {
    let core: ModelCore
    let keyCount: Int
    private(set) var problem: SearchProblem
    /// The index in the history of each completed operation (`required`) and of each one with an unknown
    /// outcome (`optional`).
    let required: [Int]
    let optional: [Int]

    /// One operation of the query.
    struct Member {
        var source: Int
        var operation: ModelOperation
        var interval: Interval
    }

    /// Creates a query. `optional` holds the operations with unknown outcomes, of which only the start times
    /// are used. `slots` (the free revisions) is nil in a multi-key query.
    init(
        required: [Member], optional: [Member], keyCount: Int, rules: KeyRules, slots: RevisionSlots?,
        budget: Int
    ) {
        let required = required.sorted { a, b in
            (a.interval.start, a.interval.end, a.source) < (b.interval.start, b.interval.end, b.source)
        }
        // Group identical operations with unknown outcomes into classes. Within a class they differ only in
        // start time.
        var classes: [[KeyPart.Key]: Int] = [:]
        var members: [[Member]] = []
        for member in optional {
            let key = member.operation.parts.map { KeyPart.Key(key: $0.key, action: $0.action) }
            if let index = classes[key] {
                members[index].append(member)
            } else {
                classes[key] = members.count
                members.append([member])
            }
        }
        for index in members.indices {
            members[index].sort { ($0.interval.start, $0.source) < ($1.interval.start, $1.source) }
        }
        var bounds = [0]
        for group in members { bounds.append(bounds[bounds.count - 1] + group.count) }
        let sorted = members.flatMap { $0 }
        self.required = required.map(\.source)
        self.optional = sorted.map(\.source)
        self.keyCount = keyCount
        core = ModelCore(
            required: required.map(\.operation), optional: sorted.map(\.operation), rules: rules,
            slots: slots)
        problem = SearchProblem(
            required: required.map(\.interval), optional: sorted.map(\.interval.start), classes: bounds,
            budget: budget, stateLimit: 1_000_000 / keyCount)
        // Prune by value only in large single-key queries. Small ones are fast anyway, and pruning would hide
        // which operation fails.
        if keyCount == 1, required.count > 16 || sorted.count > 64 {
            problem.tokens = ValueTokens(
                required: core.required.map { $0.parts[0] }, optional: core.optional.map { $0.parts[0] })
        }
    }

    /// Runs the search, and returns its result and step count.
    func run() -> (result: SearchResult, steps: Int) {
        if keyCount == 1 {
            var search = Search(SingleKeyModel(core: core, tokens: problem.tokens), problem)
            return (search.run(), search.steps)
        }
        var search = Search(MultiKeyModel(core: core, keyCount: keyCount), problem)
        return (search.run(), search.steps)
    }
}

extension KeyPart {
    /// Identifies identical operations, so that those with unknown outcomes can be grouped.
    struct Key: Hashable {
        var key: Int
        var action: Action
    }
}

extension CompiledHistory {
    /// Runs a query for each group of keys and combines the results. `name` identifies the checker in
    /// messages.
    func check(
        _ groups: [[Int]], scope: SearchScope, budget: Int, name: String,
        _ query: (_ group: [Int], _ members: [Int]) -> SearchQuery
    ) -> CheckResult {
        var doubt: UndecidedReason?
        for (group, members) in zip(groups, members(of: groups)) {
            let query = query(group, members)
            switch query.run().result {
            case .found: continue
            case .exhausted:
                let names = group.prefix(3).map { readable(keys[$0]) }.joined(separator: ", ")
                doubt = doubt ?? .budget("the \(name) of \(names) took more than \(budget) steps")
            case .impossible(let stuck, _):
                return .violation(
                    Finding(
                        kind: .answer, keys: group.map { keys[$0] },
                        culprit: history.operations[query.required[stuck]].id, scope: scope))
            }
        }
        return doubt.map { .undecided($0) } ?? .valid
    }

    /// One group per key.
    var singleKeys: [[Int]] { keys.indices.map { [$0] } }

    /// Restricts an operation to a group of keys, renumbering the keys within the group. A transaction with
    /// an unknown outcome is split into independent writes, because keys outside the group may decide which
    /// writes happen.
    func operations(_ index: Int, in group: [Int]) -> [ModelOperation] {
        var parts: [KeyPart] = []
        for var part in self.parts[index] {
            guard let index = group.firstIndex(of: part.key) else { continue }
            part.key = index
            parts.append(part)
        }
        if parts.isEmpty { return [] }
        if case .transaction = history.operations[index].action,
            history.operations[index].isIndeterminateWrite
        {
            return parts.map { ModelOperation(parts: [$0]) }
        }
        return [ModelOperation(parts: parts)]
    }

    /// Returns the indices of the operations that involve each group, in ascending order.
    func members(of groups: [[Int]]) -> [[Int]] {
        var groupOfKey = [Int](repeating: 0, count: keys.count)
        for (position, group) in groups.enumerated() { for key in group { groupOfKey[key] = position } }
        var members = [[Int]](repeating: [], count: groups.count)
        for (index, parts) in parts.enumerated() {
            for part in parts {
                let group = groupOfKey[part.key]
                if members[group].last != index { members[group].append(index) }
            }
        }
        return members
    }
}

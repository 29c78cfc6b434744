public import Consensus

extension ModelChecker {
    /// The progress of a search.
    public struct Progress: Sendable, Equatable {
        /// The number of distinct states found.
        public var states: Int
        /// The number of states whose successors have all been explored.
        public var expanded: Int
        /// The number of steps taken, including those into known states.
        public var transitions: Int
        /// The depth of the states being expanded.
        public var depth: Int
        /// The number of distinct single-node states.
        public var nodeStates: Int
        /// The number of distinct messages.
        public var messages: Int
        /// The number of times that the Raft core ran. Results are cached, so it runs once per node state and
        /// event.
        public var runs: Int
        /// The search's approximate memory use in bytes.
        public var bytes: Int

        /// Creates a progress report.
        public init(
            states: Int, expanded: Int, transitions: Int, depth: Int, nodeStates: Int, messages: Int,
            runs: Int, bytes: Int
        ) {
            self.states = states
            self.expanded = expanded
            self.transitions = transitions
            self.depth = depth
            self.nodeStates = nodeStates
            self.messages = messages
            self.runs = runs
            self.bytes = bytes
        }

    }

    /// The view of a global state that an extra check receives.
    public struct WorldView {
        /// The nodes, in order.
        public let nodes: [Raft]
        /// The number of entries ever committed.
        public let committed: Int
        /// The messages in flight.
        public let messages: [Message]
    }

    /// An invariant violation and a shortest trace to it.
    public struct Violation: Sendable, Equatable {
        /// The invariant's name.
        public var invariant: String
        /// A description of the violation.
        public var text: String
        /// The number of steps to the violation.
        public var depth: Int
        /// The steps, each on one or more lines.
        public var trace: [String]
    }

    /// Why a search ended.
    public enum Ending: String, Sendable {
        /// All states within the bounds were explored.
        case complete
        /// An invariant was violated.
        case violation
        /// The state limit was reached.
        case states
        /// The memory limit was reached.
        case memory
        /// The caller stopped the search.
        case interrupted
    }

    /// The result of a search.
    public struct Result: Sendable, Equatable {
        /// The first violation, or nil if none was found.
        public var violation: Violation?
        /// Why the search ended.
        public var ending: Ending
        /// The final progress.
        public var progress: Progress
    }

    /// The limits and callbacks of a search.
    public struct Search {
        /// The maximum number of states to find.
        public var states = Int.max
        /// The memory limit in bytes. Each global state takes about 45 bytes, and each distinct node state a
        /// few thousand. A search that reaches the limit returns its results so far.
        public var bytes = 3 << 30
        /// An extra check of each state, which returns a description of any violation.
        public var extraCheck: ((borrowing WorldView) -> String?)?
        /// Called with the state number and the step before the Raft core runs. If the core crashes, pass the
        /// last call's arguments to ``ModelChecker/trace(_:to:step:)``.
        public var beforeRun: ((_ state: Int, _ step: UInt32) -> Void)?
        /// Called every few thousand states. The search stops if it returns false.
        public var shouldContinue: (Progress) -> Bool = { _ in true }

        /// Creates a search that is limited only by memory.
        public init() {}
    }

    /// Explores all states within `bounds`, breadth first, until none remain, an invariant fails, or a limit
    /// is reached.
    ///
    /// The result is deterministic. Traps if ``Bounds/problem`` is not nil.
    public static func explore(_ bounds: Bounds, _ search: Search = Search()) -> Result {
        precondition(bounds.problem == nil, bounds.problem ?? "")
        var explorer = Explorer(bounds, search)
        let ending = explorer.run(states: search.states, bytes: search.bytes, search.shouldContinue)
        return Result(
            violation: explorer.describeViolation(), ending: ending, progress: explorer.progress)
    }

    /// Describes the steps that lead to the state numbered `state`, followed by `step`, which is not
    /// executed. Repeats the search until it finds that state.
    public static func trace(_ bounds: Bounds, to state: Int, step: UInt32) -> [String] {
        precondition(bounds.problem == nil, bounds.problem ?? "")
        var explorer = Explorer(bounds, Search())
        _ = explorer.run(states: state + 1, bytes: .max) { _ in true }
        guard state < explorer.states else { return [] }
        let steps = explorer.prelude + explorer.steps(to: state)
        let last = explorer.describeAction(for: Action(code: step))
        return explorer.trace(steps) + ["\(steps.count + 1). \(last)"]
    }
}

extension ModelChecker.Explorer {
    var progress: ModelChecker.Progress {
        ModelChecker.Progress(
            states: states, expanded: expanded, transitions: transitions, depth: depth,
            nodeStates: members.count, messages: messages.count, runs: outcomes.count, bytes: bytes)
    }
}

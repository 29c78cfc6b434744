// An iterative version of Wing and Gong's linearizability search, with Lowe's memoization. It adds the
// following for histories with many unknown outcomes:
//
//  - Operations with unknown outcomes have no return and are optional, so they are tried last. Of identical
//    ones, only the earliest invoked is tried.
//  - A state reached with fewer optional operations dominates one reached with more, so the memo rejects
//    supersets of a known set (see `Memo`).
//  - A read-only operation that fits is applied immediately, because any valid order stays valid with the
//    operation moved there.
//  - A value that must still be observed and cannot be written again is not overwritten (see `ValueTokens`).

import Primitives

/// The input to the search.
struct SearchProblem {
    /// The call and return times of the completed operations, sorted by call time.
    var required: [Interval]
    /// The invocation time of each operation with an unknown outcome. Identical operations are adjacent and
    /// sorted by invocation time.
    var optional: [Int64] = []
    /// The index in `optional` at which each class of identical operations starts, followed by
    /// `optional.count`. The operations in a class differ only in start time.
    var classes: [Int] = [0]
    var tokens: ValueTokens?
    /// The maximum number of steps.
    var budget: Int
    /// The maximum number of memoized states. Each takes a few hundred bytes, or more with many keys.
    var stateLimit = 1_000_000
}

enum SearchResult: Equatable {
    /// A valid linearization.
    case found([SearchChoice])
    /// No linearization exists. `stuck` is the completed operation that the search could not get past, and
    /// `reached` is the longest valid prefix.
    case impossible(stuck: Int, reached: [SearchChoice])
    /// The budget ran out.
    case exhausted
}

/// One step of a linearization.
enum SearchChoice: Equatable {
    case required(Int)
    case optional(Int)
}

struct Search<Model: SearchModel> {
    private struct Frame {
        var choice: SearchChoice
        var state: Int32
        /// Where to resume after backtracking, or nil if there was no alternative.
        var cursor: Cursor?
        var hash: UInt64
        var base: Int
        var top: Int
    }

    /// The next choice to try.
    private enum Cursor {
        /// Start with the first completed operation that can be linearized next.
        case start
        case required(node: Int32)
        case optional(class: Int)
    }

    private let model: Model
    private let problem: SearchProblem
    private var list: EventList
    private var memo: Memo
    private var states: [Model.State]
    private var stateCodes: [Model.State: Int32]
    private var frames: [Frame] = []
    private var cursor = Cursor.start
    private(set) var steps = 0
    private var remaining: Int

    // The current search state.
    private var state: Int32 = 0
    private var hash: UInt64 = 0
    private var done: [UInt64]
    /// All completed operations with an index below `base` have been applied, and none with an index above
    /// `top`.
    private var base = 0
    private var top = -1
    private var used: [UInt64]
    private var usedOfClass: [Int]
    /// For each tracked value, the number of remaining operations that must observe it (`needed`) and that
    /// can write it (`producers`).
    private var needed: [Int]
    private var producers: [Int]

    private var stuck = 0
    private var reached: [SearchChoice] = []
    private var reachedCount = -1

    init(_ model: Model, _ problem: SearchProblem) {
        self.model = model
        self.problem = problem
        list = EventList(problem.required)
        let usedCount = (problem.optional.count + 63) / 64
        memo = Memo(usedCount: usedCount)
        states = [model.initial]
        stateCodes = [model.initial: 0]
        remaining = problem.required.count
        done = [UInt64](repeating: 0, count: (remaining + 63) / 64)
        used = [UInt64](repeating: 0, count: usedCount)
        usedOfClass = [Int](repeating: 0, count: problem.classes.count - 1)
        needed = [Int](repeating: 0, count: problem.tokens?.count ?? 0)
        producers = needed
        if let tokens = problem.tokens {
            for token in tokens.needs where token >= 0 { needed[token] += 1 }
            for token in tokens.produces + tokens.mayProduce where token >= 0 { producers[token] += 1 }
        }
    }

    /// Runs the search to completion.
    mutating func run() -> SearchResult {
        while remaining > 0 {
            if steps > problem.budget || memo.count > problem.stateLimit { return .exhausted }
            if case .start = cursor, applyObserver() { continue }
            if advance() { continue }
            recordDeadEnd()
            if !backtrack() { return .impossible(stuck: stuck, reached: reached) }
        }
        return .found(frames.map(\.choice))
    }

    // MARK: Choices

    /// Applies an eligible read-only operation, if there is one.
    private mutating func applyObserver() -> Bool {
        var node = list.node(after: EventList.head)
        while !list.isReturn(node) {
            let operation = list.operation(node)
            if model.isObserver(operation), let next = model.required(operation, states[Int(state)]),
                next == states[Int(state)]
            {
                steps += 1
                push(.required(operation), state, cursor: nil)
                return true
            }
            node = list.node(after: node)
        }
        return false
    }

    /// Applies the next choice that leads to an unvisited state.
    private mutating func advance() -> Bool {
        var node = list.node(after: EventList.head)
        if case .required(let index) = cursor { node = index }
        if case .optional(let group) = cursor { return advanceOptional(from: group) }
        let isOnlyChoice = problem.optional.isEmpty && isAlone(node)
        while node != EventList.head, !list.isReturn(node) {
            let operation = list.operation(node)
            let following = list.node(after: node)
            steps += 1
            if let next = model.required(operation, states[Int(state)]),
                enter(.required(operation), next, cursor: isOnlyChoice ? nil : .required(node: following))
            {
                return true
            }
            node = following
        }
        return advanceOptional(from: 0)
    }

    /// Whether an operation is the only completed one that can be linearized next.
    private func isAlone(_ node: Int32) -> Bool {
        if case .required = cursor { return false }
        return list.isReturn(list.node(after: node))
    }

    private mutating func advanceOptional(from first: Int) -> Bool {
        guard !problem.optional.isEmpty else { return false }
        var node = list.node(after: EventList.head)
        while !list.isReturn(node) { node = list.node(after: node) }
        let limit = list.time(node)
        for group in first..<usedOfClass.count {
            let operation = problem.classes[group] + usedOfClass[group]
            guard operation < problem.classes[group + 1], problem.optional[operation] <= limit else {
                continue
            }
            steps += 1
            if let next = model.optional(operation, states[Int(state)]),
                enter(.optional(operation), next, cursor: .optional(class: group + 1))
            {
                return true
            }
        }
        return false
    }

    // MARK: Steps

    /// Applies a choice unless it leads to a known dead end. `cursor` is nil for a forced choice, which skips
    /// the dead-end check.
    private mutating func enter(_ choice: SearchChoice, _ next: Model.State, cursor: Cursor?) -> Bool {
        let from = model.token(of: states[Int(state)])
        push(choice, code(of: next), cursor: cursor)
        if from >= 0, needed[from] > 0, producers[from] == 0, model.token(of: next) != from {
            pop()
            return false
        }
        guard cursor != nil else { return true }
        let window = Memo.Window(first: base / 64, words: done[(base / 64)..<max(base / 64, top / 64 + 1)])
        if memo.insert(state, hash: hash, done: window, used: used) { return true }
        pop()
        return false
    }

    private mutating func code(of state: Model.State) -> Int32 {
        if let code = stateCodes[state] { return code }
        let code = Int32(states.count)
        states.append(state)
        stateCodes[state] = code
        return code
    }

    private mutating func push(_ choice: SearchChoice, _ next: Int32, cursor: Cursor?) {
        frames.append(Frame(choice: choice, state: state, cursor: cursor, hash: hash, base: base, top: top))
        state = next
        self.cursor = .start
        count(choice, -1)
        switch choice {
        case .required(let operation):
            list.lift(operation)
            remaining -= 1
            done[operation / 64] |= 1 << UInt64(operation % 64)
            hash ^= mixed(UInt64(operation) + 1)
            top = max(top, operation)
            while base < problem.required.count, done[base / 64] >> UInt64(base % 64) & 1 == 1 { base += 1 }
        case .optional(let operation):
            used[operation / 64] |= 1 << UInt64(operation % 64)
            usedOfClass[group(of: operation)] += 1
        }
    }

    /// Undoes the last step without restoring the cursor.
    private mutating func pop() {
        let frame = frames.removeLast()
        state = frame.state
        hash = frame.hash
        base = frame.base
        top = frame.top
        count(frame.choice, 1)
        switch frame.choice {
        case .required(let operation):
            list.putBack(operation)
            remaining += 1
            done[operation / 64] &= ~(1 << UInt64(operation % 64))
        case .optional(let operation):
            used[operation / 64] &= ~(1 << UInt64(operation % 64))
            usedOfClass[group(of: operation)] -= 1
        }
    }

    /// Backtracks to the last state with an untried choice. Returns false if there is none.
    private mutating func backtrack() -> Bool {
        while let frame = frames.last {
            pop()
            if let cursor = frame.cursor {
                self.cursor = cursor
                return true
            }
        }
        return false
    }

    private func group(of operation: Int) -> Int {
        var low = 0
        var high = usedOfClass.count
        while high - low > 1 {
            let middle = (low + high) / 2
            if problem.classes[middle] <= operation { low = middle } else { high = middle }
        }
        return low
    }

    private mutating func count(_ choice: SearchChoice, _ change: Int) {
        guard let tokens = problem.tokens else { return }
        switch choice {
        case .required(let operation):
            if tokens.needs[operation] >= 0 { needed[tokens.needs[operation]] += change }
            if tokens.produces[operation] >= 0 { producers[tokens.produces[operation]] += change }
        case .optional(let operation):
            if tokens.mayProduce[operation] >= 0 { producers[tokens.mayProduce[operation]] += change }
        }
    }

    /// Records the deepest point reached and the operation that blocked the search there.
    private mutating func recordDeadEnd() {
        let count = problem.required.count - remaining
        guard count > reachedCount else { return }
        reachedCount = count
        var node = list.node(after: EventList.head)
        while !list.isReturn(node) { node = list.node(after: node) }
        stuck = list.operation(node)
        reached = frames.map(\.choice)
    }
}

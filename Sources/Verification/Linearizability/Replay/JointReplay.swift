// Searches for an order of all operations on all keys that explains every response and revision. The search
// is sound and complete unless the budget runs out.
//
// Most operations report their revision, which fixes their position. For the others:
//
//  - A read-only operation without a revision is applied as soon as its response fits. Doing so never rules
//    out a valid order.
//  - A write with an unknown outcome takes a revision that no write reported. Of the revisions that no
//    operation mentions, only the lowest is tried.
//  - A revision that was observed, but not reported by any write, must be assigned to a write before the
//    search moves past it.
//
// The search is depth-first and iterative. It backtracks with an undo log and caches dead ends.
// `Lookahead` detects many of them early.

import Primitives

/// Replays the operations on all keys together, searching for an order that explains every response and
/// revision.
struct JointReplay {
    enum Result: Equatable {
        /// A valid order exists.
        case found
        /// No valid order exists. `stuck` is the history index of the operation that the search could not get
        /// past.
        case impossible(stuck: Int)
        /// The budget ran out.
        case exhausted
        /// The dead-end cache reached its size limit.
        case outOfMemory
    }

    /// A possible next step.
    private enum Choice {
        /// Applies the completed operation with this index. If it writes, it creates the revision `at`.
        case required(Int, at: UInt64)
        /// Applies the next unused write from a class of identical writes with unknown outcomes, at this
        /// revision.
        case optional(Int, at: UInt64)

        /// Whether a different order of choices could reach the same search state.
        var isBranch: Bool { if case .optional = self { true } else { false } }
    }

    /// The next choice to try.
    private struct Cursor {
        /// The kind of choice being tried. 0: the next operation with a known revision; 1: completed writes
        /// that reported no revision; 2: writes with unknown outcomes.
        var stage = 0
        var index = 0
        var slot = 0
    }

    private struct Frame {
        var choice: Choice
        /// Where to resume after backtracking, or nil if this choice had no alternative.
        var cursor: Cursor?
        var trail: Int
        var clock: UInt64
        var ended: Int
        var floatBase: Int
        var fingerprint: StateFingerprint
    }

    /// The maximum size of the dead-end cache, a few hundred megabytes.
    private static let memoryLimit = 30_000_000

    private let problem: JointProblem
    private let budget: Int
    private(set) var steps = 0
    private var frames: [Frame] = []
    private var cursor = Cursor()
    private var memo = DeadEndCache()
    private let lookahead: Lookahead?
    /// Whether the lookahead rejected a state, so that `stuck` may precede the operation at fault.
    private(set) var hasPruned: Bool = false

    // The current search state.
    private var keys: [ExactKey?]
    private var clock: UInt64
    private var isDone: [Bool]
    private var remaining: Int
    private var nextPinned = 0
    /// `ended` and `floatBase` are indices into `byEnd` and `floating`. All operations before them have been
    /// applied.
    private var ended = 0
    private var floatBase = 0
    private var usedOfClass: [UInt16]
    private var fingerprint = StateFingerprint()
    private var trail: [(key: Int, old: ExactKey?)] = []

    private var stuck = 0
    private var furthest = -1
    private let hasChoices: Bool

    init(_ problem: JointProblem, budget: Int, looksAhead: Bool = true) {
        self.problem = problem
        self.budget = budget
        lookahead = looksAhead ? Lookahead(problem) : nil
        keys = problem.traits.map { _ in nil }
        clock = problem.startRevision
        remaining = problem.required.count
        isDone = [Bool](repeating: false, count: remaining)
        usedOfClass = problem.classes.map { _ in 0 }
        hasChoices =
            !problem.classes.isEmpty || problem.floating.contains { problem.required[$0].isWrite }
    }

    /// Runs the search to completion.
    mutating func run() -> Result {
        skipDone()
        while remaining > 0 {
            if steps > budget { return .exhausted }
            if memo.size > JointReplay.memoryLimit { return .outOfMemory }
            if cursor.stage == 0, applyForcedStep() { continue }
            if advance() { continue }
            recordDeadEnd()
            if !backtrack() { return .impossible(stuck: stuck) }
        }
        return .found
    }

    // MARK: Choices

    /// The earliest return time of any completed operation not yet applied. Operations invoked after that
    /// time cannot be applied yet.
    private var horizon: Int64 { problem.required[problem.byEnd[ended]].end }

    /// Applies an operation that can run now and that rules out no other choice, so it never needs
    /// backtracking.
    private mutating func applyForcedStep() -> Bool {
        let horizon = horizon
        if nextPinned < problem.pinned.count {
            let operation = problem.pinned[nextPinned]
            if case .read(clock) = problem.required[operation].position,
                problem.required[operation].start <= horizon,
                push(.required(operation, at: clock), cursor: nil)
            {
                return true
            }
        }
        var index = floatBase
        while index < problem.floating.count {
            let operation = problem.floating[index]
            index += 1
            let member = problem.required[operation]
            if member.start > horizon { break }
            if isDone[operation] || member.isWrite { continue }
            if push(.required(operation, at: clock), cursor: nil) { return true }
        }
        return false
    }

    /// Applies the next choice that leads to an unvisited state.
    private mutating func advance() -> Bool {
        if cursor.stage == 0 {
            let following = Cursor(stage: 1)
            if let choice = pinnedChoice() {
                if enter(choice, cursor: hasChoices ? following : nil) { return true }
            }
            cursor = following
        }
        guard hasChoices else { return false }
        let revisions = freeRevisions()
        if revisions.isEmpty { return false }
        while let choice = nextChoice(revisions) { if enter(choice, cursor: cursor) { return true } }
        return false
    }

    /// Returns the next operation with a known position, if it can be applied now.
    private func pinnedChoice() -> Choice? {
        guard nextPinned < problem.pinned.count else { return nil }
        let operation = problem.pinned[nextPinned]
        let member = problem.required[operation]
        guard member.start <= horizon else { return nil }
        switch member.position {
        case .write(let revision):
            guard clock < revision, !needsWrite(above: clock, through: revision - 1) else { return nil }
            return .required(operation, at: revision)
        case .read(let revision):
            guard clock <= revision, !needsWrite(above: clock, through: revision) else { return nil }
            return .required(operation, at: revision)
        case .floating: return nil
        }
    }

    /// Returns whether some write must create a revision in this range.
    private func needsWrite(above lower: UInt64, through upper: UInt64) -> Bool {
        if problem.isDense { return lower < upper }
        let currentFingerprint = problem.unclaimedObserved.partitionIndex(above: lower)
        return currentFingerprint < problem.unclaimedObserved.count
            && problem.unclaimedObserved[currentFingerprint] <= upper
    }

    /// Returns the candidate revisions for a write that reported none. They all precede the next operation
    /// with a known revision.
    private func freeRevisions() -> [UInt64] {
        var limit = UInt64.max
        if nextPinned < problem.pinned.count {
            switch problem.required[problem.pinned[nextPinned]].position {
            case .write(let revision): limit = revision - 1
            case .read(let revision): limit = revision
            case .floating: break
            }
        }
        if problem.isDense {
            return clock + 1 <= limit && !problem.slots.isTaken(clock + 1) ? [clock + 1] : []
        }
        var currentFingerprint = problem.unclaimedObserved.partitionIndex(above: clock)
        if currentFingerprint < problem.unclaimedObserved.count {
            limit = min(limit, problem.unclaimedObserved[currentFingerprint])
        }
        var revisions: [UInt64] = []
        var plain = problem.slots.free(above: clock)
        currentFingerprint = problem.named.partitionIndex(above: clock)
        while currentFingerprint < problem.named.count, problem.named[currentFingerprint] <= limit {
            revisions.append(problem.named[currentFingerprint])
            if problem.named[currentFingerprint] == plain { plain = problem.slots.free(above: plain) }
            currentFingerprint += 1
        }
        if plain <= limit { revisions.append(plain) }
        return revisions
    }

    /// Returns the next choice and advances the cursor.
    private mutating func nextChoice(_ revisions: [UInt64]) -> Choice? {
        let horizon = horizon
        while cursor.stage == 1 {
            let currentFingerprint = floatBase + cursor.index
            guard currentFingerprint < problem.floating.count,
                problem.required[problem.floating[currentFingerprint]].start <= horizon
            else {
                cursor.stage = 2
                cursor.index = 0
                cursor.slot = 0
                break
            }
            let operation = problem.floating[currentFingerprint]
            guard !isDone[operation], problem.required[operation].isWrite, cursor.slot < revisions.count
            else {
                cursor.index += 1
                cursor.slot = 0
                continue
            }
            cursor.slot += 1
            return .required(operation, at: revisions[cursor.slot - 1])
        }
        while cursor.index < problem.classes.count {
            let group = cursor.index
            let used = Int(usedOfClass[group])
            let options = problem.classes[group]
            guard used < options.count, options[used].start <= horizon, cursor.slot < revisions.count else {
                cursor.index += 1
                cursor.slot = 0
                continue
            }
            cursor.slot += 1
            return .optional(group, at: revisions[cursor.slot - 1])
        }
        return nil
    }

    // MARK: Steps

    /// Applies a choice unless it leads to a known dead end. `cursor` is nil for a forced choice, which skips
    /// the dead-end check.
    private mutating func enter(_ choice: Choice, cursor: Cursor?) -> Bool {
        guard push(choice, cursor: cursor) else { return false }
        guard let cursor, choice.isBranch, isDeadEnd() else { return true }
        pop()
        self.cursor = cursor
        return false
    }

    private mutating func isDeadEnd() -> Bool {
        if memo.contains(currentFingerprint, used: usedOfClass) { return true }
        guard
            lookahead?.isDeadEnd(keys: keys, clock: clock, nextPinned: nextPinned, used: usedOfClass) == true
        else { return false }
        hasPruned = true
        return true
    }

    /// The fingerprint of the search state. It does not cover which writes with unknown outcomes have been
    /// used.
    private var currentFingerprint: StateFingerprint {
        var currentFingerprint = fingerprint
        currentFingerprint.toggle(clock, kind: 0)
        return currentFingerprint
    }

    /// Applies a choice. Returns false and changes nothing if it is impossible.
    private mutating func push(_ choice: Choice, cursor: Cursor?) -> Bool {
        steps += 1
        let start = trail.count
        let oldFingerprint = fingerprint
        guard apply(choice) else {
            undo(to: start)
            fingerprint = oldFingerprint
            return false
        }
        frames.append(
            Frame(
                choice: choice, cursor: cursor, trail: start, clock: clock, ended: ended,
                floatBase: floatBase, fingerprint: oldFingerprint))
        switch choice {
        case .required(let operation, let revision):
            isDone[operation] = true
            fingerprint.toggle(UInt64(operation), kind: 1)
            remaining -= 1
            switch problem.required[operation].position {
            case .write, .read:
                nextPinned += 1
                clock = revision
            case .floating: if problem.required[operation].isWrite { clock = revision }
            }
            skipDone()
        case .optional(let group, let revision):
            usedOfClass[group] += 1
            clock = revision
        }
        self.cursor = Cursor()
        return true
    }

    private mutating func apply(_ choice: Choice) -> Bool {
        switch choice {
        case .required(let operation, let revision):
            let member = problem.required[operation]
            if let total = member.total {
                guard member.parts.count(where: { keys[$0.key] != nil }) == total else { return false }
            }
            guard applyOperation(member.parts, member.transaction, at: revision) != nil else { return false }
            return !member.isWrite || matchesObservations(at: revision)
        case .optional(let group, let revision):
            let before = trail.count
            let option = problem.classes[group][Int(usedOfClass[group])]
            // Skip a write that changes no key's state, unless every revision must be accounted for by some
            // write.
            guard applyOperation(option.parts, option.transaction, at: revision) == true,
                problem.isDense || trail.count > before
            else { return false }
            return matchesObservations(at: revision)
        }
    }

    /// Returns whether anything was written, or nil if the operation is impossible.
    private mutating func applyOperation(
        _ parts: [KeyPart], _ transaction: ExactTransaction?, at revision: UInt64
    ) -> Bool? {
        let name = problem.isNamed(revision) ? revision : ExactKey.unnamed
        if let transaction { return applyOperation(transaction, name) }
        var hasWritten = false
        for part in parts {
            let old = keys[part.key]
            var next = old
            let step = ExactStep(
                values: problem.values, traits: problem.traits[part.key], revision: name)
            guard let isWrite = step.apply(part, &next) else { return nil }
            hasWritten = hasWritten || isWrite
            set(part.key, next)
        }
        return hasWritten
    }

    private mutating func applyOperation(_ transaction: ExactTransaction, _ revision: UInt64) -> Bool? {
        var run = TransactionRun(values: problem.values, traits: problem.traits, revision: revision)
        guard let hasWritten = run.apply(transaction, on: keys) else { return nil }
        for (key, state) in run.changes { set(key, state) }
        return hasWritten
    }

    private mutating func set(_ key: Int, _ next: ExactKey?) {
        let old = keys[key]
        if next == old { return }
        trail.append((key, old))
        keys[key] = next
        fingerprint.change(key, from: old, to: next)
    }

    /// Returns whether the keys match all observations of this revision.
    private func matchesObservations(at revision: UInt64) -> Bool {
        var currentFingerprint = problem.observations.partitionIndex { $0.revision >= revision }
        while currentFingerprint < problem.observations.count,
            problem.observations[currentFingerprint].revision == revision
        {
            let observed = problem.observations[currentFingerprint]
            if !observed.isSatisfied(by: keys[observed.key]) { return false }
            currentFingerprint += 1
        }
        return true
    }

    private mutating func skipDone() {
        while ended < problem.byEnd.count, isDone[problem.byEnd[ended]] { ended += 1 }
        while floatBase < problem.floating.count, isDone[problem.floating[floatBase]] { floatBase += 1 }
    }

    private mutating func undo(to start: Int) {
        while trail.count > start {
            let (key, old) = trail.removeLast()
            keys[key] = old
        }
    }

    /// Undoes the last step.
    private mutating func pop() {
        let frame = frames.removeLast()
        undo(to: frame.trail)
        clock = frame.clock
        ended = frame.ended
        floatBase = frame.floatBase
        fingerprint = frame.fingerprint
        switch frame.choice {
        case .required(let operation, _):
            isDone[operation] = false
            remaining += 1
            if case .floating = problem.required[operation].position { break }
            nextPinned -= 1
        case .optional(let group, _): usedOfClass[group] -= 1
        }
    }

    /// Backtracks to the last state with an untried choice. Returns false if there is none.
    private mutating func backtrack() -> Bool {
        while let frame = frames.last {
            if frame.cursor != nil, frame.choice.isBranch {
                memo.insert(currentFingerprint, used: usedOfClass)
            }
            pop()
            if let cursor = frame.cursor {
                self.cursor = cursor
                return true
            }
        }
        return false
    }

    /// Records which operation could not be applied at the deepest point that the search has reached.
    private mutating func recordDeadEnd() {
        let count = problem.required.count - remaining
        guard count > furthest else { return }
        furthest = count
        var operation = problem.byEnd[ended]
        if nextPinned < problem.pinned.count,
            problem.required[problem.pinned[nextPinned]].start <= horizon
        {
            operation = problem.pinned[nextPinned]
        }
        stuck = problem.required[operation].source
    }
}

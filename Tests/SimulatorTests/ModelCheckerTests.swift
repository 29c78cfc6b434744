import Consensus
import Primitives
import Testing

@testable import Simulator

extension ModelChecker.Bounds {
    /// Minimal bounds that allow one election.
    static var tiny: ModelChecker.Bounds {
        var bounds = ModelChecker.Bounds()
        bounds.terms = 1
        bounds.entries = 0
        bounds.timeouts = 1
        bounds.heartbeats = 0
        bounds.reads = 0
        bounds.crashes = 0
        bounds.duplicates = 0
        bounds.slowPersists = 0
        return bounds
    }
}

@Suite struct ModelCheckerTests {
    private static func search(
        _ check: ((borrowing ModelChecker.WorldView) -> String?)? = nil
    ) -> ModelChecker.Search {
        var search = ModelChecker.Search()
        search.extraCheck = check
        return search
    }

    @Test func `an election with a crash is fully explored in the expected number of states`() {
        var bounds = ModelChecker.Bounds.tiny
        bounds.crashes = 1
        let result = ModelChecker.explore(bounds)
        #expect(result.ending == .complete)
        #expect(result.violation == nil)
        #expect(result.progress.states == 1000)
        #expect(result.progress.transitions == 4099)
    }

    @Test func `two elections with ordered delivery and one fault of any kind are fully explored`() {
        var bounds = ModelChecker.Bounds.tiny
        bounds.order = .whole
        bounds.start = .led
        bounds.terms = 2
        bounds.entries = 1
        bounds.crashes = 1
        bounds.duplicates = 1
        bounds.delays = 1
        bounds.shortened = 1
        bounds.partitions = 1
        bounds.haste = 1
        bounds.slowPersists = 1
        bounds.sharedTurns = 1
        bounds.unreachables = 1
        bounds.faults = 1
        let result = ModelChecker.explore(bounds)
        #expect(result.ending == .complete)
        #expect(result.violation == nil)
        #expect(result.progress.states == 4873)
    }

    @Test func `no scope has a violation in its first 600 states`() {
        for scope in ModelChecker.scopes {
            #expect(scope.bounds.problem == nil)
            var search = ModelChecker.Search()
            search.states = 600
            let result = ModelChecker.explore(scope.bounds, search)
            #expect(result.violation == nil, "\(scope.name)")
            #expect(result.progress.states >= 600, "\(scope.name)")
        }
    }

    @Test func `the same search gives the same result`() {
        var search = Self.search { $0.committed >= 2 ? "two entries" : nil }
        search.states = 20_000
        let bounds = ModelChecker.scopes[3].bounds
        #expect(ModelChecker.explore(bounds, search) == ModelChecker.explore(bounds, search))
    }

    @Test func `symmetry reduction merges states that differ only in node IDs`() {
        var bounds = ModelChecker.Bounds.tiny
        let merged = ModelChecker.explore(bounds)
        bounds.usesSymmetryReduction = false
        let apart = ModelChecker.explore(bounds)
        #expect(merged.ending == .complete && apart.ending == .complete)
        #expect(apart.progress.states > 4 * merged.progress.states)
        #expect(apart.progress.states <= 6 * merged.progress.states)
        #expect(merged.progress.depth == apart.progress.depth)
    }

    @Test func `a violation is reported with a shortest trace`() throws {
        let search = Self.search { $0.nodes.contains { $0.role == .leader } ? "there is a leader" : nil }
        let result = ModelChecker.explore(.tiny, search)
        let violation = try #require(result.violation)
        #expect(result.ending == .violation)
        #expect(violation.invariant == "further check")
        #expect(violation.text == "there is a leader")
        // A timeout, a pre-vote request and grant, and a vote request and grant.
        #expect(violation.depth == 5)
        let steps = violation.trace.filter { $0.first != " " }
        #expect(
            steps == [
                "1. node 1 has a timeout",
                "2. node 2 receives pre-vote request 1→2 t1: log ends at 0@0",
                "3. node 1 receives pre-vote 2→1 t1: yes",
                "4. node 2 receives vote request 1→2 t1: log ends at 0@0",
                "5. node 1 receives vote 2→1 t1: yes",
            ])
        #expect(violation.trace.contains("      node 1: leader, term 1, vote 1, log [0] 1, commit 0"))
    }

    @Test func `the trace includes the steps that set up the start state`() throws {
        var bounds = ModelChecker.Bounds.tiny
        bounds.start = .led
        bounds.entries = 1
        let result = ModelChecker.explore(bounds, Self.search { $0.committed > 1 ? "committed" : nil })
        let violation = try #require(result.violation)
        #expect(violation.depth == 3)
        #expect(violation.trace.first == "1. node 1 has a timeout")
        #expect(violation.trace.contains { $0.hasSuffix("log [0] 1 1c, commit 2") })
    }

    @Test func `a search stops at its state limit, at its memory limit or when interrupted`() {
        let bounds = ModelChecker.scopes[0].bounds
        var search = ModelChecker.Search()
        search.states = 1000
        #expect(ModelChecker.explore(bounds, search).ending == .states)
        search.states = .max
        search.bytes = 400 << 10
        let result = ModelChecker.explore(bounds, search)
        #expect(result.ending == .memory)
        #expect(result.progress.states > 1000)
        search.shouldContinue = { _ in false }
        #expect(ModelChecker.explore(bounds, search).ending == .interrupted)
    }

    @Test func `the step that crashes the core can be traced from the last recorded step`() {
        var last: (state: Int, step: UInt32)?
        var search = ModelChecker.Search()
        search.states = 50
        search.beforeRun = { last = ($0, $1) }
        let bounds = ModelChecker.scopes[0].bounds
        _ = ModelChecker.explore(bounds, search)
        guard let last else { return #expect(Bool(false), "the core never ran") }
        let trace = ModelChecker.trace(bounds, to: last.state, step: last.step)
        #expect(trace.count > 2)
        #expect(trace.first == "1. node 1 has a timeout")
        #expect(trace.last?.first != " ")
    }

    @Test func `invalid bounds are reported by name`() {
        var bounds = ModelChecker.Bounds()
        #expect(bounds.problem == nil)
        bounds.nodes = 6
        #expect(bounds.problem?.contains("nodes") == true)
        bounds.nodes = 3
        bounds.entries = 15
        #expect(bounds.problem?.contains("entries") == true)
        bounds.entries = 1
        bounds.crashes = 16
        #expect(bounds.problem?.contains("limits on events and faults") == true)
    }
}

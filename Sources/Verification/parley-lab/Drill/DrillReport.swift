// The result of a drill, as text and as JSON.

import CLISupport
import JSON
import Linearizability
import Primitives

/// The longest outage for one type of operation, through one node or through any.
struct DrillGap: Sendable, Equatable {
    /// The longest time between two responses, in nanoseconds.
    var longest: Int64
    /// Whether responses resumed after the fault was undone. Also true if the run ended too soon to tell.
    var hasRecovered: Bool

    /// Finds the longest gap between response times that ends after `begun`.
    init(among responses: [Int64], from begun: Int64, undone: Int64, to end: Int64) {
        let times = responses.filter { $0 <= end }.sorted()
        longest = 0
        var last = begun
        for time in times + [end] {
            if time > begun { longest = max(longest, time - last) }
            last = time
        }
        hasRecovered = end - undone < 1_000_000_000 || (times.last ?? 0) > undone
    }

    var milliseconds: Int64 { (longest + 500_000) / 1_000_000 }
}

/// The result of a drill.
struct DrillReport: Sendable {
    /// The types of operation measured.
    enum Kind: String, CaseIterable {
        case writes, reads
        case staleReads = "stale reads"

        /// Classifies an operation. Returns nil for a read at a past revision, which is not measured because
        /// any node can serve it at any time.
        fileprivate init?(_ action: HistoryOperation.Action) {
            switch action {
            case .get(_, .linearizable), .list(_, .linearizable): self = .reads
            case .get(_, .stale), .list(_, .stale): self = .staleReads
            case .get, .list: return nil
            default: self = .writes
            }
        }
    }

    /// A table row: a node and its gap for each type of operation.
    struct Row {
        var name: String
        var gaps: [DrillGap]
    }

    var drill: String
    var span: Instant.TimeAmount
    var events: [DrillLog.Event]
    var begun: Int64
    private(set) var rows: [Row] = []
    /// The longest gap of any type through any node before the fault, in milliseconds.
    private(set) var baseline: Int64 = 0
    var check: CheckReport

    /// Measures the gaps between responses in the recorded operations. `known` is the name under which each
    /// node appears in those records.
    init(
        drill: String, span: Instant.TimeAmount, log: DrillLog.Contents,
        nodes: [(name: String, known: String)],
        end: Int64, check: CheckReport
    ) {
        (self.drill, self.span, self.check, events) = (drill, span, check, log.events)
        begun = log.begun ?? end
        let undone = log.undone ?? end
        var responses: [String: [Kind: [Int64]]] = [:]
        for operation in check.history.operations {
            guard case .ok = operation.outcome, let kind = Kind(operation.action),
                let node = operation.node, let time = operation.returned
            else { continue }
            responses[node, default: [:]][kind, default: []].append(time)
        }
        func row(_ name: String, _ known: [String]) -> Row {
            let gaps = Kind.allCases.map { kind in
                DrillGap(
                    among: known.flatMap { responses[$0]?[kind] ?? [] }, from: begun, undone: undone, to: end)
            }
            return Row(name: name, gaps: gaps)
        }
        rows = nodes.map { row($0.name, [$0.known]) } + [row("any node", nodes.map(\.known))]
        for times in responses.values.flatMap(\.values) {
            let before = times.filter { $0 <= begun }.sorted()
            for (one, next) in zip(before, before.dropFirst()) { baseline = max(baseline, next - one) }
        }
        baseline = (baseline + 500_000) / 1_000_000
    }

    /// Whether every node has recovered.
    var hasRecovered: Bool { rows.allSatisfy { $0.gaps.allSatisfy(\.hasRecovered) } }

    /// The table, the verdict, and any counterexample.
    var text: String {
        let head = ["LONGEST TIME WITHOUT"] + Kind.allCases.map { $0.rawValue.uppercased() }
        let lines = rows.map { row in
            ["through \(row.name)"]
                + row.gaps.map { "\($0.milliseconds) ms" + ($0.hasRecovered ? "" : ", not recovered") }
        }
        var text = "\n" + Terminal.table([head] + lines)
        text += "Before the fault, the longest time without a response was \(baseline) ms.\n"
        text += "\nverdict: \(CheckReport.name(check.verdicts.verdict))"
        text += " (\(check.history.operations.count) operations)\n"
        if let file = check.file { text += "history: \(file)\n" }
        if let example = check.verdicts.verdict.counterexample { text += "\n\(example.text)" }
        return text
    }

    /// The report as a single-line JSON object.
    var json: [UInt8] {
        var json = JSONWriter()
        json.beginObject()
        json.field("drill", drill)
        json.field("for_ms", span.milliseconds)
        json.name("timeline")
        json.beginArray()
        for event in events {
            json.beginObject()
            json.field("ms", (event.time - begun) / 1_000_000)
            json.field("event", event.message)
            json.endObject()
        }
        json.endArray()
        json.name("without")
        json.beginArray()
        for row in rows {
            json.beginObject()
            json.field("node", row.name == "any node" ? "*" : row.name)
            for (kind, gap) in zip(["writes_ms", "reads_ms", "stale_reads_ms"], row.gaps) {
                json.field(kind, gap.milliseconds)
            }
            json.field("is_back", row.gaps.allSatisfy(\.hasRecovered))
            json.endObject()
        }
        json.endArray()
        json.field("usual_ms", baseline)
        json.field("verdict", CheckReport.name(check.verdicts.verdict))
        json.field("operations", check.history.operations.count)
        if let file = check.file { json.field("history", file) }
        if let example = check.verdicts.verdict.counterexample { json.field("evidence", example.text) }
        json.endObject()
        return json.take() + [10]
    }
}

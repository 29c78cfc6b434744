import CLISupport
import JSON

/// Prints the plan and the outcome of a revert, as text or as one JSON object per line.
struct RevertReport {
    /// The number of changes that are listed as text before they are applied.
    private static let maxListedChanges: Int = 100
    private static let outputBytes: Int = 64 << 10
    private static let signs: [KeyChange.Kind: String] = [
        .added: "+", .changed: "~", .deleted: "-", .skipped: "!",
    ]

    let isJSON: Bool
    let isDryRun: Bool

    func print(_ plan: RevertPlan) throws(CommandFailure) {
        let listed: ArraySlice<KeyChange> = plan.changes.prefix(
            isJSON || isDryRun ? .max : Self.maxListedChanges)
        try write(listed) { isJSON ? Self.json($0.kind.rawValue, $0.key) : Self.text($0) }
        if isDryRun { try print(conflicts: plan.conflicts) }
        guard !isJSON else { return }
        if listed.count < plan.changes.count {
            try write("… and \(plan.changes.count - listed.count) more, which --dry-run lists")
        }
        let skipped: String = plan.count(.skipped) == 0 ? "" : "; \(plan.count(.skipped)) skipped"
        let counts: String =
            "\(plan.count(.added)) to add, \(plan.count(.changed)) to change, "
            + "\(plan.count(.deleted)) to delete"
        try write((plan.writeCount == 0 ? "nothing to revert" : counts) + skipped)
    }

    private func print(conflicts: [[UInt8]]) throws(CommandFailure) {
        try write(conflicts[...]) {
            isJSON ? Self.json("conflict", $0) : Array("conflict \(Terminal.printable($0))\n".utf8)
        }
    }

    func print(_ outcome: RevertWriter.Outcome) throws(CommandFailure) {
        try print(conflicts: outcome.conflicts)
        try write(
            isJSON
                ? #"{"reverted":\#(outcome.revertedCount),"conflicts":\#(outcome.conflicts.count)}"#
                : "reverted \(formatCount(outcome.revertedCount, "key"))")
    }

    // A closed pipe must not end the command with success before it has applied the plan.
    private func write(_ line: String) throws(CommandFailure) {
        try Terminal.tryWrite(Array("\(line)\n".utf8))
    }

    private func write<Item>(_ items: ArraySlice<Item>, line: (Item) -> [UInt8]) throws(CommandFailure) {
        var output: [UInt8] = []
        for item in items {
            output += line(item)
            guard output.count >= Self.outputBytes else { continue }
            guard try Terminal.tryWrite(output) else { return }
            output = []
        }
        try Terminal.tryWrite(output)
    }

    private static func text(_ change: KeyChange) -> [UInt8] {
        var shown: ArraySlice<UInt8> = change.preview
        let isCut: Bool = shown.count > KeyChange.previewBytes
        // Cut before a whole UTF-8 sequence, or the text would be shown as binary data.
        while isCut, let byte = shown.popLast(), UTF8.isContinuation(byte) {}
        let detail: String =
            change.kind == .skipped
            ? "has or had a lease" : Terminal.printable(Array(shown)) + (isCut ? "…" : "")
        return Array("\(signs[change.kind] ?? "") \(Terminal.printable(change.key))\t\(detail)\n".utf8)
    }

    private static func json(_ type: String, _ key: [UInt8]) -> [UInt8] {
        var json: JSONWriter = JSONWriter()
        json.beginObject()
        json.field("type", type)
        json.bytesField("key", key)
        json.endObject()
        json.lineEnd()
        return json.take()
    }
}

import CLISupport
import Glibc
import JSON
import ParleyClient
import Primitives

/// The layout of a list on a terminal.
struct Table {
    enum Paging { case none, cursor, afterID }

    /// The singular noun for one listed item, such as "lock".
    let noun: String
    /// Each column's title and JSON path; `holder.owner` is a nested field.
    var columns: [(title: String, path: String)]
    /// The JSON field by whose values the table's summary line counts the items.
    var state = "state"
    /// The labels for boolean values.
    var booleanLabels = (yes: "yes", no: "no")
    /// The name of the response's JSON field that holds the items.
    var items = "items"
    /// How the list continues after a page.
    var paging: Paging = .cursor
    /// The paths of fields whose presence matters even if their text is empty.
    var flags: Set<String> = []
    /// The JSON field whose elements get rows of their own below their item.
    var children: String?

    /// The maximum number of rows shown; the summary counts all items.
    private static let maxRows = 1_000

    func print(_ listing: Listing) {
        var rows: [[String]] = [columns.map(\.title)]
        var counts: [(state: String, count: Int)] = []
        let total: Int = listing.items.count
        for item in listing.items.prefix(Self.maxRows) {
            for row in [item] + (children.flatMap { item.items($0) } ?? []) {
                rows.append(columns.map { cell(row, $0.path) })
            }
        }
        for item in listing.items where item[state] != nil {
            let text = cell(item, state)
            if let index = counts.firstIndex(where: { $0.state == text }) {
                counts[index].count += 1
            } else {
                counts.append((text, 1))
            }
        }
        var text = total > 0 ? Terminal.table(rows) : ""
        if total > Self.maxRows { text += "… and \(total - Self.maxRows) more: use --json to see all\n" }
        text += total == 0 ? "no \(noun)s" : "\(total) \(noun)\(total == 1 ? "" : "s")"
        let parts = counts.map { "\($0.count) \($0.state)" }
        if !parts.isEmpty { text += ": " + parts.joined(separator: ", ") }
        if let cursor = listing.next { text += "; next page: --cursor \(cursor)" }
        Terminal.write(text + "\n", to: STDOUT_FILENO)
    }

    /// Formats one cell as a single line, with control characters escaped.
    func cell(_ item: JSONValue, _ path: String) -> String {
        let names = path.split(separator: ".").map(String.init)
        let parent = names.dropLast().reduce(Optional(item)) { value, name in value?[name] }
        guard let parent, let name = names.last else { return "-" }
        if let elements = parent.elements {
            // Only the elements in the item's own state explain that state.
            let relevant = elements.filter { $0["status"] == item["status"] }
            return text(.array(relevant.compactMap { $0[name] }.filter { $0 != .string("") }))
        }
        if flags.contains(path), parent[name] == .string("") { return booleanLabels.yes }
        guard let value = parent[name] else {
            return parent.bytes(name).map { Terminal.printable($0) } ?? "-"
        }
        if name.hasSuffix("_ms"), let milliseconds = value.double { return formatDuration(milliseconds) }
        return text(value)
    }

    private func text(_ value: JSONValue) -> String {
        switch value {
        case .null: "-"
        case .bool(let value): value ? booleanLabels.yes : booleanLabels.no
        case .string(let text): text.isEmpty ? "-" : Terminal.printable(Array(text.utf8))
        case .array(let elements): elements.isEmpty ? "-" : elements.map(text).joined(separator: ",")
        default: Terminal.printable(value.serialized())
        }
    }
}

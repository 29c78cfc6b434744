import HTTP
import JSON

/// Applies a query's `filter` to items of one kind. The selectors are the fields that the response shows.
struct Listing<Item>: Sendable {
    private static var maxSteps: Int { 50_000_000 }

    private let write: @Sendable (inout JSONWriter, Item) -> Void
    private var expression: FilterExpression?

    init(
        _ call: ConsulCall, example: @autoclosure () -> Item,
        write: @escaping @Sendable (inout JSONWriter, Item) -> Void
    ) throws(ConsulError) {
        self.write = write
        if let text = call.filter { expression = try FilterParser.parse(text, example: value(of: example())) }
    }

    /// Renders the matching items as an array.
    func response(_ items: [Item]) -> Response {
        response(items) { json, selected in json.objects(of: selected, write) }
    }

    func response(_ items: [Item], _ render: (inout JSONWriter, [Item]) -> Void) -> Response {
        guard let expression else { return .json { render(&$0, items) } }
        var budget: Int = Self.maxSteps
        let selected: [Item] = items.filter {
            budget > 0 && expression.holds(for: value(of: $0), budget: &budget)
        }
        guard budget > 0 else { return ConsulError.invalidFilter("it takes too long to evaluate").response }
        return .json { render(&$0, selected) }
    }

    private func value(of item: Item) -> JSONValue {
        var json: JSONWriter = JSONWriter()
        json.object { write(&$0, item) }
        return (try? JSONValue(parsing: json.take())) ?? .null
    }
}

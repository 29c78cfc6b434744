import CLISupport
import JSON
import ParleyClient
import Primitives

/// The items of all pages of a list, or as many as the user has asked for.
struct Listing {
    private static let pageSize: Int = 1_000

    private(set) var items: [JSONValue] = []
    /// The cursor after the last item, if `--limit` has cut the list short.
    private(set) var next: String?
    private var responses: Int = 0
    private var body: [UInt8] = []
    private var lastPage: JSONValue = .null
    private let field: String

    init(
        _ request: ParleyRequest, as table: Table, _ page: PageOptions?,
        from client: inout ClusterClient<CurlTransport>
    ) throws(CommandFailure) {
        field = table.items
        next = page?.cursor
        let limit: Int = page?.limit ?? .max
        repeat {
            var request: ParleyRequest = request
            let size: String = "\(min(limit - items.count, Self.pageSize))"
            switch table.paging {
            case .none: break
            case .cursor: request.query += queryItems(("limit", size), ("cursor", next))
            case .afterID:
                if next != nil { request.query.removeAll { $0.name == "after" } }
                request.query += queryItems(("max", size), ("after", next))
            }
            try read(request, paging: table.paging, from: &client)
        } while next != nil && items.count < limit
    }

    private mutating func read(
        _ request: ParleyRequest, paging: Table.Paging, from client: inout ClusterClient<CurlTransport>
    ) throws(CommandFailure) {
        do throws(ClientError) {
            let response: ParleyResponse = try client.sendChecked(request)
            (body, lastPage) = (response.body, try response.json())
            if responses == 0 { printWarning(of: response) }
        } catch { throw CommandFailure(error) }
        if lastPage["missed"] != nil { printWarning("records may be missing: the node has discarded them") }
        for text in lastPage.missingNodes { printWarning(text) }
        let found: [JSONValue] = lastPage.items(field) ?? []
        if found.contains(where: { $0["gap"]?.bool == true && $0["origin"] != nil }) {
            printWarning("gap: some events were lost")
        }
        items += found
        responses += 1
        // A filtered page may be empty, and still have a successor.
        next =
            paging == .afterID && found.count == Self.pageSize && lastPage["position"] == nil
            ? found.last?.text("id") : lastPage.text("next")
    }

    /// Returns a field of the last response.
    subscript(name: String) -> JSONValue? { lastPage[name] }

    /// The response that one page with all the items would be.
    var json: [UInt8] {
        responses == 1 ? body : lastPage.replacing(field, with: .array(items)).serialized()
    }
}

extension JSONValue {
    /// Describes the nodes that have not contributed to a merged list.
    var missingNodes: [String] {
        (items("nodes") ?? []).compactMap { node in
            node.text("missing").map { "the list is incomplete: \(node.text("name") ?? "a node") \($0)" }
        }
    }

    /// Returns an object in which an existing field has another value, or is absent.
    func replacing(_ name: String, with value: JSONValue?) -> JSONValue {
        .object(
            (members ?? []).compactMap { member in
                member.name == name ? value.map { Member(name, $0) } : member
            })
    }
}

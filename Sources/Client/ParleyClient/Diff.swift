public import JSON

/// One page of the differences between two revisions.
public struct DiffPage: Sendable {
    /// The differences in key order, as the node returned them.
    public var items: [JSONValue]
    /// The cursor of the next page; nil on the last page.
    public var next: String?
    /// The raw response body.
    public var body: [UInt8]
}

extension ClusterClient {
    /// Returns one page of the differences in the keys with `prefix`. `from` and `to` are revisions or RFC
    /// 3339 times; a nil `to` means now. `cursor` is the previous page's ``DiffPage/next``; if it is given,
    /// it replaces `from` and `to`.
    public mutating func diff(
        prefix: [UInt8], from: String, to: String?, keysOnly: Bool, limit: Int, cursor: String? = nil
    ) throws(ClientError) -> DiffPage {
        var query: [(name: String, value: String?)] = [("limit", "\(limit)")]
        if keysOnly { query.append(("keys", nil)) }
        if let cursor {
            query.append(("cursor", cursor))
        } else {
            query.append(("from", from))
            if let to { query.append(("to", to)) }
        }
        var request = ParleyRequest("GET", "", query: query)
        // Encode the prefix separately, because it is arbitrary bytes and `query` takes only text.
        request = ParleyRequest("GET", "/diff" + request.target + "&prefix=" + percentEncoded(prefix))
        let response = try sendChecked(request)
        let json = try response.json()
        guard let items = json.items("items") else {
            throw .malformed("the \"items\" field is missing", response.endpoint)
        }
        return DiffPage(items: items, next: json.text("next"), body: response.body)
    }
}

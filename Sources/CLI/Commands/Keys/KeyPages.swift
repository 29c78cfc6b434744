import CLISupport
import JSON
import ParleyClient

/// Reads a listing or a diff in pages of about the same size, however large the values are.
struct KeyPages {
    private static let pageBytes: Int = 4 << 20
    private static let firstPageKeys: Int = 16
    private static let maxPageKeys: Int = 10_000
    /// Limits a page's growth, because the next values may be much larger than the previous ones.
    private static let maxGrowth: Int = 8

    private let path: String
    private let query: [(name: String, value: String?)]
    private let point: HistoryOption?
    /// The parameters that select the next page; nil after the last one.
    private var position: [(name: String, value: String?)]?
    private var limit: Int = Self.firstPageKeys

    /// `start` has the parameters that only the first page takes. Errors name `point` if it is their cause.
    init(
        _ path: String, query: [(name: String, value: String?)], start: [(name: String, value: String?)] = [],
        point: HistoryOption? = nil
    ) {
        self.path = path
        self.query = query
        self.point = point
        position = start
    }

    mutating func next(
        from client: inout ClusterClient<CurlTransport>
    ) throws(CommandFailure) -> (items: [JSONValue], revision: UInt64?)? {
        guard let position else { return nil }
        let request: ParleyRequest = ParleyRequest(
            "GET", path, query: query + position + [("limit", "\(limit)")])
        do throws(ClientError) {
            let response: ParleyResponse = try client.sendChecked(request)
            let json: JSONValue = try response.json()
            guard let items = json.items("items") else {
                throw .malformed("the \"items\" field is missing", response.endpoint)
            }
            self.position = json.text("next").map { [("cursor", $0)] }
            let fitting: Int = Self.pageBytes * items.count / response.body.count
            limit = max(1, min(fitting, limit * Self.maxGrowth, Self.maxPageKeys))
            return (items, json.number("revision"))
        } catch {
            throw point?.failure(error) ?? CommandFailure(error)
        }
    }
}

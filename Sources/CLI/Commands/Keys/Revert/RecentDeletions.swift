import CLISupport
import JSON
import ParleyClient
import Primitives

/// Reads the deletions after a revision from a watch, because a diff omits keys that were also created since.
struct RecentDeletions {
    private static let retryTimeout: Instant.TimeAmount = .seconds(30)

    private var client: ClusterClient<CurlTransport>
    private let prefix: String
    /// The last revision that has been read completely.
    private var revision: UInt64
    /// The store's revision at the first response.
    private var end: UInt64?

    init(prefix: String, after revision: UInt64, client: ClusterClient<CurlTransport>) {
        self.client = client
        self.prefix = prefix
        self.revision = revision
    }

    /// Passes each deleted key to `body`. Returns false if the user may not watch the prefix, or the history
    /// no longer reaches back far enough.
    mutating func forEach(_ body: ([UInt8]) -> Void) throws(CommandFailure) -> Bool {
        while end.map({ revision < $0 }) ?? true {
            let isReadable: Bool = try retryingOutage(for: Self.retryTimeout) { () throws(ClientError) in
                try readPage(body)
            }
            guard isReadable else { return false }
        }
        return true
    }

    private mutating func readPage(_ body: ([UInt8]) -> Void) throws(ClientError) -> Bool {
        let query: [(name: String, value: String?)] = [
            ("prefix", prefix), ("from", "\(revision + 1)"), ("only", "delete"), ("keys", nil),
            ("max", "1000"), ("wait", "50ms"),
        ]
        let response: ParleyResponse = try client.perform(ParleyRequest("GET", "/watch", query: query))
        if response.status == 403 || response.status == 410 { return false }
        guard response.status == 200 else { throw .refused(Problem(response)) }
        guard let end = end ?? response.integerHeader("parley-revision") else {
            throw .malformed("the revision is missing", response.endpoint)
        }
        self.end = end
        let before: UInt64 = revision
        for text in response.body.split(separator: UInt8(ascii: "\n")) {
            guard let line = try? JSONValue(parsing: text) else { break }
            for event in line.items("events") ?? [] { body(event.bytes("key") ?? []) }
            guard line["more"] == nil else { continue }
            revision = max(revision, line.number("bookmark") ?? line.number("revision") ?? 0)
        }
        guard revision > before || revision >= end else {
            throw .unavailable("the watch of recent deletions makes no progress", nil)
        }
        return true
    }
}

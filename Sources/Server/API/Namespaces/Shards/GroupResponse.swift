import HTTP
import Primitives

/// The response to a ``GroupRead``: the first shard's result, and then those of its siblings in the order of
/// the request. It may end early. Only groups that carry shards send it, so it needs no level of its own.
struct GroupResponse {
    enum Result: Equatable {
        /// The body of a response with status 200.
        case body([UInt8])
        case count(ShardCount)
    }

    private enum Tag: UInt8 { case missing, body, count }

    private static var contentType: String { "application/vnd.parley.shards" }

    /// Nil for a shard that needs a call of its own.
    let results: [Result?]

    init(_ results: [Result?]) { self.results = results }

    /// Whether the body that follows a head is a group's, rather than that of the first shard alone.
    static func follows(_ head: HTTP.Response) -> Bool { head.fieldText("Content-Type") == contentType }

    func replaceBody(of response: inout HTTP.Response) {
        var writer: ByteWriter = ByteWriter(capacity: response.body.count + 8 * results.count)
        for result in results {
            switch result {
            case nil: writer.byte(Tag.missing.rawValue)
            case .body(let body)?:
                writer.byte(Tag.body.rawValue)
                writer.sized(body)
            case .count(let count)?:
                writer.byte(Tag.count.rawValue)
                writer.counter(count.revision)
                writer.varint(count.keys)
            }
        }
        response.body = writer.take()
        response.setField("Content-Type", Self.contentType)
    }

    init(decoding bytes: [UInt8]) throws(ByteReaderError) {
        var reader: ByteReader = ByteReader(bytes)
        var results: [Result?] = []
        while !reader.isAtEnd {
            switch Tag(rawValue: try reader.byte()) {
            case .missing?: results.append(nil)
            case .body?: results.append(.body(Array(try reader.sized())))
            case .count?:
                results.append(.count(ShardCount(revision: try reader.counter(), keys: try reader.varint())))
            case nil: throw .malformed
            }
        }
        self.results = results
    }
}

package import API
package import HTTP
import Primitives

/// What a replica reports about one item of a ``CommandFrame``.
package enum CommandResult {
    case succeeded(KeyResult)
    /// An error or a replay, without the headers of the namespace.
    case responded(Response)
    /// The command was not executed, and needs the HTTP relay.
    case declined
    /// The same, because the key's value is too large.
    case tooLarge
    /// The write may have been applied, and only a further copy can tell.
    case uncertain

    private enum Tag: UInt8 { case succeeded, responded, declined, tooLarge, uncertain }

    func encode(into writer: inout ByteWriter) {
        switch self {
        case .succeeded(let result):
            writer.byte(Tag.succeeded.rawValue)
            result.encode(into: &writer)
        case .responded(let response):
            writer.byte(Tag.responded.rawValue)
            writer.varint(UInt64(response.status))
            writer.sized(response.fieldLines)
            writer.sized(response.body)
        case .declined: writer.byte(Tag.declined.rawValue)
        case .tooLarge: writer.byte(Tag.tooLarge.rawValue)
        case .uncertain: writer.byte(Tag.uncertain.rawValue)
        }
    }

    fileprivate init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch Tag(rawValue: try reader.byte()) {
        case .succeeded: self = .succeeded(try KeyResult(reading: &reader))
        case .responded:
            let status: Int = try reader.count()
            guard (200..<600).contains(status) else { throw .malformed }
            var response: Response = Response(status: status, fieldLines: Array(try reader.sized()))
            response.body = Array(try reader.sized())
            self = .responded(response)
        case .declined: self = .declined
        case .tooLarge: self = .tooLarge
        case .uncertain: self = .uncertain
        case nil: throw .malformed
        }
    }
}

/// Reads the response to a frame, whose parts may end anywhere. Each result follows the index of its item.
package struct CommandResultReader {
    /// No result is longer, not even an error that shows its key twice.
    private static let maxResultBytes: Int = 128 << 10

    private var incomplete: [UInt8] = []

    package init() {}

    /// Returns the results that these bytes complete; nil if they are no results.
    package mutating func read(_ bytes: [UInt8]) -> [(index: Int, result: CommandResult)]? {
        let input: [UInt8] = incomplete.isEmpty ? bytes : exchange(&incomplete, with: []) + bytes
        var reader: ByteReader = ByteReader(input)
        var results: [(index: Int, result: CommandResult)] = []
        while !reader.isAtEnd {
            let start: Int = reader.rest.startIndex
            do throws(ByteReaderError) {
                results.append((try reader.count(), try CommandResult(reading: &reader)))
            } catch {
                guard error == .truncated, input.count - start <= Self.maxResultBytes else { return nil }
                incomplete = Array(input[start...])
                break
            }
        }
        return results
    }
}

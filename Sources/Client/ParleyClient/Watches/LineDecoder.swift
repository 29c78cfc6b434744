import JSON

/// Splits the NDJSON body of a watch into lines as it arrives, and finds the errors among them.
struct LineDecoder {
    /// The offsets of the first line that has not been returned, and of the first byte not yet searched.
    private var lineStart: Int = 0
    private var searched: Int = 0

    /// Returns the next complete line. If there is none, removes the returned lines from `body`, which may
    /// otherwise only grow. Throws ``ClientError/refused(_:)`` for a line that ends the stream with an error.
    mutating func next(in body: inout [UInt8], from endpoint: Endpoint) throws(ClientError)
        -> ChangeStream.Line?
    {
        while let end = body[searched...].firstIndex(of: UInt8(ascii: "\n")) {
            let bytes: [UInt8] = Array(body[lineStart..<end])
            (lineStart, searched) = (end + 1, end + 1)
            if bytes.isEmpty { continue }
            guard let json = try? JSONValue(parsing: bytes) else {
                throw .malformed("a line is not valid JSON", endpoint)
            }
            guard let error = json["error"] else { return ChangeStream.Line(bytes: bytes, json: json) }
            let status: Int = Int(clamping: error.number("status") ?? 0)
            throw .refused(
                Problem(
                    ParleyResponse(status: status, headers: [], body: error.serialized(), endpoint: endpoint))
            )
        }
        body.removeFirst(lineStart)
        (lineStart, searched) = (0, body.count)
        return nil
    }
}

extension ChangeStream.Line {
    /// Whether the node ends the stream with this line, because it or the replica stops.
    var isLast: Bool { json["bye"] != nil }
}

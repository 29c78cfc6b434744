/// Decodes the chunked transfer coding (RFC 9112, section 7.1). Extensions and trailers are validated and
/// discarded.
struct ChunkDecoder: Sendable {
    private enum State: Sendable {
        case size
        case data(left: Int)
        case dataEnd
        case trailers
    }

    private var state = State.size
    private var extensionBytes = 0
    private var trailerBytes = 0

    /// Decodes the input from `offset`, advances `offset` past the consumed bytes, and appends the data to
    /// `body`, up to `limit` bytes in total. Returns true when the body is complete.
    mutating func advance(
        _ input: [UInt8], from offset: inout Int, into body: inout [UInt8], limit: Int, _ limits: Limits
    ) throws(ProtocolError) -> Bool {
        while offset < input.count {
            switch state {
            case .size:
                guard
                    let line = try ChunkDecoder.line(
                        input, at: offset, limit: limits.chunkLine, .bad("a chunk size line is too long"))
                else { return false }
                let size = try self.size(input.span, line, limits)
                offset = line.upperBound + 2
                if size > limit - body.count {
                    throw ProtocolError(.contentTooLarge, "the request body is too long")
                }
                state = size == 0 ? .trailers : .data(left: size)
            case .data(let left):
                let count = min(left, input.count - offset)
                body.append(contentsOf: input[offset..<offset + count])
                offset += count
                state = count == left ? .dataEnd : .data(left: left - count)
            case .dataEnd:
                guard input[offset] == 13 else { throw ChunkDecoder.badEnd }
                guard offset + 1 < input.count else { return false }
                guard input[offset + 1] == 10 else { throw ChunkDecoder.badEnd }
                offset += 2
                state = .size
            case .trailers:
                guard
                    let line = try ChunkDecoder.line(
                        input, at: offset, limit: max(0, limits.trailers - trailerBytes),
                        ProtocolError(.fieldsTooLarge, "the trailer fields of the chunked body are too long"))
                else { return false }
                offset = line.upperBound + 2
                if line.isEmpty { return true }
                try validate(input.span, trailer: line)
                trailerBytes += line.count + 2
            }
        }
        return false
    }

    private static let badEnd = ProtocolError.bad("a chunk's length does not match its declared size")

    /// Returns the content of the line at `start`, or nil if the line is incomplete.
    private static func line(
        _ input: [UInt8], at start: Int, limit: Int, _ tooLong: ProtocolError
    ) throws(ProtocolError) -> Range<Int>? {
        let found = firstLineFeed(input.span, from: start)
        guard (found ?? input.count) - start <= limit + 1 else { throw tooLong }
        guard let found else { return nil }
        guard found > start, input[found - 1] == 13 else {
            throw .bad("a line in the chunked body does not end in CR LF")
        }
        return start..<found - 1
    }

    private mutating func size(
        _ bytes: Span<UInt8>, _ line: Range<Int>, _ limits: Limits
    ) throws(ProtocolError) -> Int {
        var size = 0
        var offset = line.lowerBound
        while offset < line.upperBound, let digit = hexValue(bytes[offset]) {
            guard offset - line.lowerBound < 16, size <= Int.max >> 4 else {
                throw .bad("a chunk's size is out of range")
            }
            size = size << 4 | Int(digit)
            offset += 1
        }
        guard offset > line.lowerBound, offset == line.upperBound || bytes[offset] == UInt8(ascii: ";") else {
            throw .bad("a chunk's size is malformed")
        }
        extensionBytes += line.upperBound - offset
        guard extensionBytes <= limits.chunkExtensions else {
            throw .bad("the chunk extensions are too long")
        }
        for index in offset..<line.upperBound where !isValueByte(bytes[index]) {
            throw .bad("a chunk extension has a control character")
        }
        return size
    }

    private func validate(_ bytes: Span<UInt8>, trailer line: Range<Int>) throws(ProtocolError) {
        let colon = try HeadParser.fieldName(bytes, line)
        for offset in colon..<line.upperBound where !isValueByte(bytes[offset]) {
            throw .bad("a trailer has a control character")
        }
    }
}

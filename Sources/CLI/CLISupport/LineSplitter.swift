/// Splits a byte stream into lines.
package struct LineSplitter {
    private let limit: Int
    private var buffer: [UInt8] = []

    package init(limit: Int = 64 << 10) { self.limit = limit }

    /// Appends bytes and returns the completed lines, without line feeds. An unterminated line is returned
    /// once it exceeds the limit.
    package mutating func add(_ bytes: some Collection<UInt8>) -> [[UInt8]] {
        buffer.append(contentsOf: bytes)
        var lines: [[UInt8]] = []
        var start = 0
        while let end = buffer[start...].firstIndex(of: 10) {
            lines.append(Array(buffer[start..<end]))
            start = end + 1
        }
        buffer.removeFirst(start)
        if buffer.count > limit { lines.append(finish()) }
        return lines
    }

    /// Returns the incomplete last line at the end of the stream.
    package mutating func finish() -> [UInt8] {
        defer { buffer = [] }
        return buffer
    }
}

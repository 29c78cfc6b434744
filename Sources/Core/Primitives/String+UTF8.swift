extension String {
    /// Creates a string from bytes, or returns nil if they are not UTF-8. Names are almost always ASCII, and
    /// the fast path for that takes a quarter of the time of `init(validating:as:)`.
    public init?(checked bytes: ArraySlice<UInt8>) {
        var all: UInt8 = 0
        for byte in bytes { all |= byte }
        if all < 128 {
            self = String(decoding: bytes, as: UTF8.self)
        } else {
            self.init(validating: bytes, as: UTF8.self)
        }
    }
}

// The generic comparisons take about 50 instructions for each byte of a string.

extension ArraySlice<UInt8> {
    package func starts(with text: String.UTF8View) -> Bool {
        let prefix: Span<UInt8> = text.span
        guard prefix.count <= count else { return false }
        for index in 0..<prefix.count where prefix[index] != self[startIndex + index] { return false }
        return true
    }

    package func elementsEqual(_ text: String.UTF8View) -> Bool { count == text.count && starts(with: text) }
}

extension [UInt8] {
    package func starts(with text: String.UTF8View) -> Bool { self[...].starts(with: text) }
    package func elementsEqual(_ text: String.UTF8View) -> Bool { count == text.count && starts(with: text) }
}

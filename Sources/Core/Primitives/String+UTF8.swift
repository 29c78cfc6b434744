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

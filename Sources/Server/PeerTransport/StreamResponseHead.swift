/// The head of a node's response on a ``PeerStream``. It accepts only the framing that nodes use.
struct StreamResponseHead: Equatable {
    struct Unsupported: Error {}

    static let maxBytes: Int = 8 << 10

    let status: Int
    /// The position of the body in the response.
    let body: Range<Int>
    let closesConnection: Bool

    /// Returns nil if the head is incomplete.
    static func parse(_ bytes: [UInt8]) throws(Unsupported) -> StreamResponseHead? {
        let bytes: Span<UInt8> = bytes.span.extracting(first: maxBytes)
        var (status, length): (Int?, Int?) = (nil, nil)
        var closes: Bool = false
        var start: Int = 0
        for end in bytes.indices where bytes[end] == UInt8(ascii: "\n") {
            guard end > start, bytes[end - 1] == UInt8(ascii: "\r") else { throw Unsupported() }
            let line: Span<UInt8> = bytes.extracting(start..<end - 1)
            start = end + 1
            guard let status else {
                guard line.count >= 12, line.hasPrefix("http/1.1 ") else { throw Unsupported() }
                status = try number(line.extracting(9..<12))
                continue
            }
            if line.isEmpty {
                guard status >= 200, let length = status == 204 ? 0 : length else { throw Unsupported() }
                return Self(status: status, body: start..<start + length, closesConnection: closes)
            } else if line.hasPrefix("content-length: ") {
                guard length == nil else { throw Unsupported() }
                length = try number(line.extracting(droppingFirst: "content-length: ".utf8.count))
            } else if line.hasPrefix("connection:") {
                closes = closes || !line.hasPrefix("connection: keep-alive")
            } else if line.hasPrefix("transfer-encoding:") {
                throw Unsupported()
            }
        }
        guard bytes.count < maxBytes else { throw Unsupported() }
        return nil
    }

    private static func number(_ digits: Span<UInt8>) throws(Unsupported) -> Int {
        guard (1...9).contains(digits.count) else { throw Unsupported() }
        var value: Int = 0
        for index in digits.indices {
            let digit: UInt8 = digits[index] &- UInt8(ascii: "0")
            guard digit < 10 else { throw Unsupported() }
            value = value * 10 + Int(digit)
        }
        return value
    }
}

extension Span<UInt8> {
    fileprivate func hasPrefix(_ lowercase: StaticString) -> Bool {
        guard count >= lowercase.utf8CodeUnitCount else { return false }
        for index in 0..<lowercase.utf8CodeUnitCount {
            let byte: UInt8 = self[index]
            guard lowercase.utf8Start[index] == (byte &- 65 < 26 ? byte | 32 : byte) else { return false }
        }
        return true
    }
}

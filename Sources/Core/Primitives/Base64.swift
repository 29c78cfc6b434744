/// Base 64 with padding (RFC 4648, section 4), and its URL-safe alphabet without padding (section 5).
public enum Base64 {
    package enum Variant: Sendable {
        case padded, unpadded
        /// Has no padding either.
        case urlSafe
    }

    private static let alphabet = Array(
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/".utf8)

    /// Appends the padded encoding of `bytes` to `output`.
    public static func encode(_ bytes: [UInt8], into output: inout [UInt8]) {
        encode(bytes.span, into: &output)
    }

    /// Appends the padded encoding of `bytes` to `output`.
    public static func encode(_ bytes: ArraySlice<UInt8>, into output: inout [UInt8]) {
        encode(bytes.span, into: &output)
    }

    /// Appends the padded encoding of `bytes` to `output`.
    public static func encode(_ bytes: Span<UInt8>, into output: inout [UInt8]) {
        let alphabet = alphabet
        // Chunks of this size are encoded on the stack.
        let chunk = 768
        for start in stride(from: 0, to: bytes.count, by: chunk) {
            output.append(atMost: chunk / 3 * 4) { text in
                for offset in stride(from: start, to: min(start + chunk, bytes.count), by: 3) {
                    let left = bytes.count - offset
                    let a = bytes[offset]
                    let b = left > 1 ? bytes[offset + 1] : 0
                    let c = left > 2 ? bytes[offset + 2] : 0
                    text.byte(alphabet[Int(a >> 2)])
                    text.byte(alphabet[Int(a << 4 & 48 | b >> 4)])
                    text.byte(left > 1 ? alphabet[Int(b << 2 & 60 | c >> 6)] : UInt8(ascii: "="))
                    text.byte(left > 2 ? alphabet[Int(c & 63)] : UInt8(ascii: "="))
                }
            }
        }
    }

    /// Decodes `text`, or returns nil unless it is canonical padded base 64.
    public static func decode(_ text: [UInt8]) -> [UInt8]? { decode(text.span) }

    /// Decodes `text`, or returns nil unless it is canonical padded base 64.
    public static func decode(_ text: ArraySlice<UInt8>) -> [UInt8]? { decode(text.span) }

    /// Decodes `text`, or returns nil unless it is canonical padded base 64.
    public static func decode(_ text: some Collection<UInt8>) -> [UInt8]? { decode(Array(text)) }

    /// Decodes `text`, or returns nil unless it is canonical padded base 64.
    public static func decode(_ text: Span<UInt8>) -> [UInt8]? {
        guard text.count % 4 == 0 else { return nil }
        var output: [UInt8] = []
        output.reserveCapacity(text.count / 4 * 3)
        var group: UInt32 = 0
        var padding = 0
        for offset in 0..<text.count {
            let character = text[offset]
            if character == UInt8(ascii: "=") {
                padding += 1
                guard padding <= 2, offset % 4 >= 2 else { return nil }
                group <<= 6
            } else {
                guard padding == 0, let digit = digit(character) else { return nil }
                group = group << 6 | digit
            }
            guard offset % 4 == 3 else { continue }
            output.append(UInt8(group >> 16 & 255))
            output.append(UInt8(group >> 8 & 255))
            output.append(UInt8(group & 255))
            // The unused bits before the padding must be zero, so that the encoding is unique.
            let spare: UInt32 = padding == 2 ? 0xffff : padding == 1 ? 0xff : 0
            guard group & spare == 0 else { return nil }
            group = 0
        }
        output.removeLast(padding)
        return output
    }

    /// Returns the encoding of `bytes` as text.
    package static func text(_ bytes: [UInt8], _ variant: Variant = .padded) -> String {
        var text: [UInt8] = []
        encode(bytes, into: &text)
        if variant != .padded { text.removeAll { $0 == UInt8(ascii: "=") } }
        return String(decoding: variant == .urlSafe ? text.map(swapAlphabet) : text, as: UTF8.self)
    }

    /// Decodes `text`, or returns nil unless it is the canonical form of this variant.
    package static func decode(_ text: some Collection<UInt8>, _ variant: Variant) -> [UInt8]? {
        guard variant != .padded else { return decode(text) }
        guard !text.contains(UInt8(ascii: "=")) else { return nil }
        var standard: [UInt8] = variant == .urlSafe ? text.map(swapAlphabet) : Array(text)
        while !standard.count.isMultiple(of: 4) { standard.append(UInt8(ascii: "=")) }
        return decode(standard)
    }

    /// Converts in both directions, so that each alphabet rejects the digits of the other.
    private static func swapAlphabet(_ digit: UInt8) -> UInt8 {
        switch digit {
        case UInt8(ascii: "+"): UInt8(ascii: "-")
        case UInt8(ascii: "-"): UInt8(ascii: "+")
        case UInt8(ascii: "/"): UInt8(ascii: "_")
        case UInt8(ascii: "_"): UInt8(ascii: "/")
        default: digit
        }
    }

    private static func digit(_ character: UInt8) -> UInt32? {
        switch character {
        case UInt8(ascii: "A")...UInt8(ascii: "Z"): UInt32(character) - 65
        case UInt8(ascii: "a")...UInt8(ascii: "z"): UInt32(character) - 71
        case UInt8(ascii: "0")...UInt8(ascii: "9"): UInt32(character) + 4
        case UInt8(ascii: "+"): 62
        case UInt8(ascii: "/"): 63
        default: nil
        }
    }
}

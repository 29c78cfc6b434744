/// Percent-encoding (RFC 3986, section 2.1).
public enum PercentEncoding {
    /// Decodes `encoded`, or returns nil if a `%` is not followed by two hexadecimal digits. It decodes only
    /// once: `%2541` becomes `%41`. With `plusIsSpace`, `+` is a space, as in HTML forms.
    public static func decode(_ encoded: ArraySlice<UInt8>, plusIsSpace: Bool = false) -> [UInt8]? {
        let space = UInt8(ascii: plusIsSpace ? "+" : "%")
        let first: Int = firstOffset(encoded.span, 0..<encoded.count) {
            $0.equal(to: UInt8(ascii: "%")) | $0.equal(to: space)
        }
        if first == encoded.count { return Array(encoded) }
        var decoded: [UInt8] = []
        decoded.reserveCapacity(encoded.count)
        var offset = encoded.startIndex
        while offset < encoded.endIndex {
            let byte = encoded[offset]
            offset += 1
            switch byte {
            case UInt8(ascii: "%"):
                guard encoded.endIndex - offset >= 2, let high = hexValue(encoded[offset]),
                    let low = hexValue(encoded[offset + 1])
                else { return nil }
                decoded.append(high << 4 | low)
                offset += 2
            case UInt8(ascii: "+") where plusIsSpace: decoded.append(UInt8(ascii: " "))
            default: decoded.append(byte)
            }
        }
        return decoded
    }

    /// Appends `bytes`, encoded for a path segment or a query. Everything except unreserved characters (RFC
    /// 3986, section 2.3) is encoded, including `/` unless `keepingSlashes` is true.
    public static func encode(
        _ bytes: some Sequence<UInt8>, keepingSlashes: Bool = false, into output: inout [UInt8]
    ) {
        for byte in bytes {
            switch byte {
            case 48...57, 65...90, 97...122, UInt8(ascii: "-"), UInt8(ascii: "."), UInt8(ascii: "_"),
                UInt8(ascii: "~"):
                output.append(byte)
            case UInt8(ascii: "/") where keepingSlashes: output.append(byte)
            default:
                output.append(UInt8(ascii: "%"))
                output.append(upperHexDigit(byte >> 4))
                output.append(upperHexDigit(byte & 15))
            }
        }
    }
}

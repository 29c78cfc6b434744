// Byte helpers shared by the parser and the writer.

/// Lowercases an ASCII letter and leaves other bytes unchanged.
@inlinable func lowerCase(_ byte: UInt8) -> UInt8 { byte &- 65 < 26 ? byte | 32 : byte }

/// The value of a hexadecimal digit.
func hexValue(_ byte: UInt8) -> UInt8? {
    switch byte {
    case 48...57: byte - 48
    case 65...70: byte - 55
    case 97...102: byte - 87
    default: nil
    }
}

/// A number below 16 as an upper-case hexadecimal digit.
func upperHexDigit(_ value: UInt8) -> UInt8 { value < 10 ? 48 + value : 55 + value }

/// Appends the text of a literal.
func append(_ text: StaticString, to output: inout [UInt8]) {
    // Safe: a static string's storage is constant and has this length.
    unsafe output.append(
        contentsOf: UnsafeBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
}

/// Appends CR LF.
func appendLineEnd(to output: inout [UInt8]) {
    output.append(13)
    output.append(10)
}

/// Appends a number in lower-case hexadecimal.
func appendHexadecimal(_ number: Int, to output: inout [UInt8]) {
    var shift = max(0, (63 - number.leadingZeroBitCount) / 4 * 4)
    while shift >= 0 {
        let digit = UInt8(number >> shift & 15)
        output.append(digit < 10 ? 48 + digit : 87 + digit)
        shift -= 4
    }
}

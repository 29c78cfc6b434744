// The lexical rules of RFC 9110 and RFC 3986 that the parser needs, over bytes.

/// Whether a byte is valid in a token (RFC 9110, section 5.6.2).
func isTokenByte(_ byte: UInt8) -> Bool {
    switch byte {
    case 48...57, 65...90, 94...122, 33, 35...39, 42, 43, 45, 46, 124, 126: true
    default: false
    }
}

/// Whether a byte is valid in a field value: no control character except tab (RFC 9110, section 5.5).
func isValueByte(_ byte: UInt8) -> Bool { byte >= 0x20 && byte != 0x7f || byte == 0x09 }

/// Whether all bytes are valid in a field value.
func areValueBytes(_ bytes: Span<UInt8>) -> Bool {
    // Bearer tokens make values long, so this loop has no early exit, which lets the compiler vectorize it.
    var invalid: UInt8 = 0
    for offset in bytes.indices { invalid |= isValueByte(bytes[offset]) ? 0 : 1 }
    return invalid == 0
}

/// Whether a byte is white space within a line.
func isBlank(_ byte: UInt8) -> Bool { byte == 0x20 || byte == 0x09 }

/// Whether `range` of `bytes` equals `word`, ignoring case. `word` must be lowercase.
func equals(_ bytes: Span<UInt8>, _ range: Range<Int>, _ word: StaticString) -> Bool {
    guard range.count == word.utf8CodeUnitCount else { return false }
    for offset in 0..<range.count
    where unsafe lowerCase(bytes[range.lowerBound + offset]) != word.utf8Start[offset] {
        return false
    }
    return true
}

/// Returns `range` without leading and trailing white space.
func trimmed(_ bytes: Span<UInt8>, _ range: Range<Int>) -> Range<Int> {
    var (start, end) = (range.lowerBound, range.upperBound)
    while start < end, isBlank(bytes[start]) { start += 1 }
    while end > start, isBlank(bytes[end - 1]) { end -= 1 }
    return start..<end
}

/// Calls `body` with each element of a comma-separated list, trimmed, empty ones included.
func forEachElement(_ bytes: Span<UInt8>, _ range: Range<Int>, _ body: (Range<Int>) -> Void) {
    var start = range.lowerBound
    for offset in range where bytes[offset] == UInt8(ascii: ",") {
        body(trimmed(bytes, start..<offset))
        start = offset + 1
    }
    body(trimmed(bytes, start..<range.upperBound))
}

/// Whether `range` is empty or `host [":" port]` (RFC 3986, section 3.2) without user information. The RFC
/// allows commas in host names, but they are rejected here because the value could be read as a list of
/// hosts.
func isAuthority(_ bytes: Span<UInt8>, _ range: Range<Int>) -> Bool {
    var offset = range.lowerBound
    let end = range.upperBound
    if offset < end, bytes[offset] == UInt8(ascii: "[") {
        offset += 1
        let start = offset
        while offset < end, isAddressByte(bytes[offset]) { offset += 1 }
        guard offset > start, offset < end, bytes[offset] == UInt8(ascii: "]") else { return false }
        offset += 1
    } else {
        while offset < end, isHostByte(bytes[offset]) { offset += 1 }
    }
    guard offset < end else { return true }
    guard bytes[offset] == UInt8(ascii: ":"), end - offset <= 6, offset > range.lowerBound else {
        return false
    }
    for digit in offset + 1..<end where bytes[digit] &- 48 > 9 { return false }
    return true
}

private func isAddressByte(_ byte: UInt8) -> Bool {
    hexValue(byte) != nil || byte == UInt8(ascii: ":") || byte == UInt8(ascii: ".")
}

private func isHostByte(_ byte: UInt8) -> Bool {
    switch byte {
    case 48...57, 65...90, 97...122: true
    case 33, 36...43, 45, 46, 59, 61, 95, 126: true  // ! $ % & ' ( ) * + - . ; = _ ~
    default: false
    }
}

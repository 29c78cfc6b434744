// Strict, non-trapping parsers for numbers and durations.

import Primitives

/// Parses an unsigned ASCII decimal; returns nil for signs, spaces or more than 64 bits.
func decimal(_ text: some Collection<UInt8>) -> UInt64? {
    guard !text.isEmpty, text.count <= 20 else { return nil }
    var value: UInt64 = 0
    for character in text {
        guard character >= 48, character <= 57 else { return nil }
        let (product, tooBig) = value.multipliedReportingOverflow(by: 10)
        let (sum, overflow) = product.addingReportingOverflow(UInt64(character - 48))
        guard !tooBig, !overflow else { return nil }
        value = sum
    }
    return value
}

/// Parses a decimal with an optional minus sign.
func signedDecimal(_ text: some Collection<UInt8>) -> Int64? {
    guard text.first == UInt8(ascii: "-") else { return decimal(text).flatMap { Int64(exactly: $0) } }
    guard let magnitude = decimal(text.dropFirst()) else { return nil }
    return magnitude == UInt64(Int64.max) + 1 ? .min : Int64(exactly: magnitude).map { -$0 }
}

/// Parses a duration such as `250ms`, `1h30m` or a bare number of seconds. Commands store whole milliseconds,
/// so a finer duration is rejected rather than rounded to zero.
func parseDuration(_ text: [UInt8]) -> Instant.TimeAmount? {
    guard let duration = Instant.TimeAmount(parsing: text) else { return nil }
    return duration.nanoseconds % 1_000_000 == 0 || duration.nanoseconds == .max ? duration : nil
}

/// Formats the first 200 bytes for an error message: as text if they are valid UTF-8, otherwise
/// percent-escaped.
func readable(_ bytes: some Collection<UInt8>) -> String {
    let short = Array(bytes.prefix(200))
    if let text = String(validating: short, as: UTF8.self) { return text }
    var text = ""
    for byte in short {
        text +=
            byte > 32 && byte < 127 ? String(UnicodeScalar(byte)) : "%" + hexadecimal(UInt64(byte), digits: 2)
    }
    return text
}

/// Formats a duration in the largest unit that loses nothing, such as `90m`.
func exactDuration(_ milliseconds: Int64) -> String {
    let units: [(size: Int64, suffix: String)] = [(3_600_000, "h"), (60_000, "m"), (1_000, "s")]
    guard let unit = units.first(where: { milliseconds % $0.size == 0 }) else { return "\(milliseconds)ms" }
    return "\(milliseconds / unit.size)\(unit.suffix)"
}

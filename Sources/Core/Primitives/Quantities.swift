// Parsers for human-readable durations and sizes, shared by the command line and the HTTP API.

extension Instant.TimeAmount {
    /// Parses `250ms`, `1.5s`, `30d` or `1h30m`; a bare number is seconds. The units are `w`, `d`, `h`, `m`,
    /// `s`, `ms` and `us`, largest first. A duration beyond the clock's range is clamped to it.
    package init?(parsing text: [UInt8]) {
        var rest = text[...]
        var (total, previousUnit) = (Int64(0), UInt64.max)
        repeat {
            guard let number = DecimalNumber(removingFrom: &rest) else { return nil }
            let name = rest.prefix { !$0.isDigit }
            rest = rest[name.endIndex...]
            // Only a lone number may omit its unit: the 30 in `1h30` could mean minutes or seconds.
            guard !name.isEmpty || previousUnit == .max, let unit = Self.nanoseconds(in: name),
                unit < previousUnit
            else { return nil }
            let (sum, overflow) = total.addingReportingOverflow(number.scaled(by: unit) ?? .max)
            (total, previousUnit) = (overflow ? .max : sum, unit)
        } while !rest.isEmpty
        self.init(nanoseconds: total)
    }

    private static func nanoseconds(in unit: ArraySlice<UInt8>) -> UInt64? {
        switch String(decoding: unit, as: UTF8.self) {
        case "", "s": 1_000_000_000
        case "ms": 1_000_000
        case "m": 60_000_000_000
        case "h": 3_600_000_000_000
        case "d": 86_400_000_000_000
        case "w": 604_800_000_000_000
        case "us", "\u{b5}s", "\u{3bc}s": 1_000
        default: nil
        }
    }
}

/// Parses a number of bytes such as `4096`, `64MiB`, `1.5Gi` or `512MB`, in any case. `KB`, `MB`, `GB` and
/// `TB` are powers of 1000; `K`, `Ki`, `KiB` and so on are powers of 1024.
package func parseByteCount(_ text: [UInt8]) -> Int? {
    var rest = text[...]
    guard let number = DecimalNumber(removingFrom: &rest) else { return nil }
    let name = String(decoding: rest.drop { $0 == 32 }, as: UTF8.self).lowercased()
    if name.isEmpty || name == "b" { return number.fraction == 0 ? Int(exactly: number.whole) : nil }
    var (binary, decimal): (UInt64, UInt64) = (1, 1)
    for prefix in ["k", "m", "g", "t"] {
        (binary, decimal) = (binary * 1_024, decimal * 1_000)
        if name == prefix + "b" { return number.scaled(by: decimal).map { Int($0) } }
        if [prefix, prefix + "i", prefix + "ib"].contains(name) {
            return number.scaled(by: binary).map { Int($0) }
        }
    }
    return nil
}

/// Digits with an optional fraction; no sign and no exponent.
private struct DecimalNumber {
    var whole: UInt64 = 0
    var fraction = 0.0

    /// Parses the number at the start of `text` and removes it from `text`. Returns nil if `text` does not
    /// start with a digit.
    init?(removingFrom text: inout ArraySlice<UInt8>) {
        guard text.first?.isDigit == true else { return nil }
        while let digit = text.first, digit.isDigit {
            let (product, isTooBig) = whole.multipliedReportingOverflow(by: 10)
            let (sum, overflow) = product.addingReportingOverflow(UInt64(digit - 48))
            guard !isTooBig, !overflow else { return nil }
            whole = sum
            text.removeFirst()
        }
        guard text.first == UInt8(ascii: ".") else { return }
        let digits = text.dropFirst().prefix(while: \.isDigit)
        fraction = digits.reversed().reduce(0.0) { ($0 + Double($1 - 48)) / 10 }
        text = text[digits.endIndex...]
    }

    /// Returns this number multiplied by `unit`, or nil on overflow.
    func scaled(by unit: UInt64) -> Int64? {
        let (product, isTooBig) = whole.multipliedReportingOverflow(by: unit)
        let (sum, overflow) = product.addingReportingOverflow(UInt64((fraction * Double(unit)).rounded()))
        return isTooBig || overflow ? nil : Int64(exactly: sum)
    }
}

extension UInt8 {
    fileprivate var isDigit: Bool { self >= 48 && self <= 57 }
}

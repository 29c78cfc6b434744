// Values interned as integers, so that states compare and hash quickly.

/// A value of a key.
struct Value: Hashable {
    /// The number itself if `isNumber`, otherwise an index into `ValueTable`. Index 0 represents all values
    /// that no operation observed.
    let code: Int64
    /// Whether the value is the decimal text that an increment would write for `code`.
    let isNumber: Bool

    /// A value that no operation observed. All such values are interchangeable.
    static let unseen = Value(code: 0, isNumber: false)
    static func number(_ number: Int64) -> Value { Value(code: number, isNumber: true) }
}

/// Interns values as codes.
struct ValueTable {
    private var codes: [[UInt8]: Int64] = [:]
    /// The integer that an increment would parse from each value, indexed by code.
    private var numbers: [Int64?] = [nil]
    /// The bytes of each value, indexed by code.
    private var texts: [[UInt8]] = [[]]

    /// Interns `bytes`.
    mutating func value(_ bytes: [UInt8]) -> Value {
        let number = decimal(bytes)
        if let number, Array(String(number).utf8) == bytes { return .number(number) }
        if let code = codes[bytes] { return Value(code: code, isNumber: false) }
        let code = Int64(numbers.count)
        codes[bytes] = code
        numbers.append(number)
        texts.append(bytes)
        return Value(code: code, isNumber: false)
    }

    /// Returns the bytes of an observed value.
    func bytes(of value: Value) -> [UInt8] {
        value.isNumber ? Array(String(value.code).utf8) : texts[Int(value.code)]
    }

    /// Returns the integer that an increment would read, or nil if the value is not one. An absent key counts
    /// as 0.
    func number(_ value: Value?) -> Int64? {
        guard let value else { return 0 }
        return value.isNumber ? value.code : numbers[Int(value.code)]
    }
}

/// Parses decimal digits with an optional minus sign. Returns nil for other text or on `Int64` overflow.
func decimal(_ text: [UInt8]) -> Int64? {
    let isNegative = text.first == UInt8(ascii: "-")
    let digits = text.dropFirst(isNegative ? 1 : 0)
    guard !digits.isEmpty else { return nil }
    var number: Int64 = 0
    for character in digits {
        guard case 48...57 = character else { return nil }
        let digit = Int64(character - 48)
        let (tenfold, overflow) = number.multipliedReportingOverflow(by: 10)
        let (next, overflowAgain) = tenfold.addingReportingOverflow(isNegative ? -digit : digit)
        if overflow || overflowAgain { return nil }
        number = next
    }
    return number
}

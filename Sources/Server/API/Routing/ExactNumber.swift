// Exact decimal arithmetic on JSON numbers. Doubles would round sums of large integers and of most fractions.

/// A decimal number: its digits times a power of ten.
struct ExactNumber: Equatable, Comparable {
    /// A number's digits must lie between the powers of ten -400 and 399. That covers every `Double` in its
    /// shortest decimal form, with 50 digits to spare.
    static let exponentLimit = 400

    let isNegative: Bool
    /// The digits, most significant first, without leading or trailing zeros, so that equal numbers have
    /// equal digits. Empty for zero.
    let digits: [UInt8]
    /// The power of ten of the last digit.
    let exponent: Int

    /// Parses a valid JSON number; returns nil if it is out of range.
    init?(json text: some Collection<UInt8>) {
        var (digits, exponent): ([UInt8], Int) = ([], 0)
        var isFraction = false
        var rest = text[...]
        scan: while let byte = rest.popFirst() {
            switch byte {
            case UInt8(ascii: "0")...UInt8(ascii: "9"):
                digits.append(byte - UInt8(ascii: "0"))
                if isFraction { exponent -= 1 }
            case UInt8(ascii: "."): isFraction = true
            case UInt8(ascii: "e"), UInt8(ascii: "E"):
                guard let power = Int(String(decoding: rest, as: UTF8.self)), abs(power) < 1 << 32 else {
                    return nil
                }
                exponent += power
                break scan
            default: break
            }
        }
        while digits.last == 0 {
            digits.removeLast()
            exponent += 1
        }
        self.digits = Array(digits.drop { $0 == 0 })
        self.exponent = self.digits.isEmpty ? 0 : exponent
        isNegative = text.first == UInt8(ascii: "-") && !self.digits.isEmpty
        guard self.exponent >= -Self.exponentLimit, self.exponent + self.digits.count <= Self.exponentLimit
        else {
            return nil
        }
    }

    static func < (a: Self, b: Self) -> Bool {
        if a.isNegative != b.isNegative { return a.isNegative }
        return a.isNegative ? b.isSmaller(than: a) : a.isSmaller(than: b)
    }

    /// Compares magnitudes.
    private func isSmaller(than other: Self) -> Bool {
        guard !digits.isEmpty, !other.digits.isEmpty else { return digits.count < other.digits.count }
        let (top, otherTop) = (exponent + digits.count, other.exponent + other.digits.count)
        return top == otherTop ? digits.lexicographicallyPrecedes(other.digits) : top < otherTop
    }
}

/// A sum of many numbers, without rounding.
struct ExactSum {
    /// The sum of the digits at each power of ten, lowest first, before carries are propagated. The extra
    /// columns leave room for the carry when the maximum number of job parts is summed.
    private var columns = [Int](repeating: 0, count: 2 * ExactNumber.exponentLimit + 8)

    mutating func add(_ number: ExactNumber) {
        var column = number.exponent + ExactNumber.exponentLimit
        for digit in number.digits.reversed() {
            columns[column] += number.isNegative ? -Int(digit) : Int(digit)
            column += 1
        }
    }

    /// The sum as JSON, with all its digits and no exponent.
    var json: [UInt8] {
        let positive = carried(1)
        let digits = positive ?? carried(-1) ?? []
        let ones = ExactNumber.exponentLimit
        let top = max(ones, digits.lastIndex { $0 != 0 } ?? ones)
        let bottom = min(ones, digits.firstIndex { $0 != 0 } ?? ones)
        var text: [UInt8] = positive == nil ? [UInt8(ascii: "-")] : []
        for column in (bottom...top).reversed() {
            text.append(UInt8(ascii: "0") + UInt8(digits[column]))
            if column == ones, bottom < ones { text.append(UInt8(ascii: ".")) }
        }
        return text
    }

    /// Propagates the carries, and returns the decimal digits of the sum multiplied by `sign` (1 or -1).
    /// Returns nil if that product is negative.
    private func carried(_ sign: Int) -> [Int]? {
        var (digits, carry) = (columns, 0)
        for column in digits.indices {
            let value = digits[column] * sign + carry
            digits[column] = (value % 10 + 10) % 10
            carry = (value - digits[column]) / 10
        }
        return carry < 0 ? nil : digits
    }
}

/// Parses an RFC 3339 timestamp such as `2026-11-22T10:00:00Z` or `2026-11-22T11:00:00.25+01:00`. Returns nil
/// for anything else, including dates that do not exist.
///
/// Digits beyond milliseconds are dropped. A leap second maps to the millisecond before it. A space is
/// accepted for the plus sign, because an unencoded plus in a query decodes to a space.
package func parseTimestamp(_ text: [UInt8]) -> WallTime? {
    var reader = TimestampReader(text)
    guard let year = reader.number(4), reader.skip("-"), let month = reader.number(2), reader.skip("-"),
        let day = reader.number(2), reader.skip("Tt "), let hour = reader.number(2), reader.skip(":"),
        let minute = reader.number(2), reader.skip(":"), let second = reader.number(2),
        let fraction = reader.milliseconds(), let offset = reader.offset(), reader.isAtEnd,
        (1...12).contains(month), (1...daysOf(month, year)).contains(day), hour < 24, minute < 60,
        second <= 60
    else { return nil }
    let (seconds, milliseconds) = second == 60 ? (59, 999) : (second, fraction)
    let minutes = (days(year, month, day) * 24 + hour) * 60 + minute - offset
    return WallTime(milliseconds: Int64((minutes * 60 + seconds) * 1000 + milliseconds))
}

private func daysOf(_ month: Int, _ year: Int) -> Int {
    let isLeap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0)
    return [31, isLeap ? 29 : 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31][month - 1]
}

/// Returns the days since 1970, following Howard Hinnant, "chrono-Compatible Low-Level Date Algorithms".
private func days(_ year: Int, _ month: Int, _ day: Int) -> Int {
    // Add one 400-year cycle to keep the year non-negative: the algorithm's years start in March, so January
    // and February of year 0 would fall in year -1.
    let shifted = (month <= 2 ? year - 1 : year) + 400
    let yearOfEra = shifted % 400
    let dayOfYear = (153 * (month > 2 ? month - 3 : month + 9) + 2) / 5 + day - 1
    let dayOfEra = yearOfEra * 365 + yearOfEra / 4 - yearOfEra / 100 + dayOfYear
    return (shifted / 400 - 1) * 146_097 + dayOfEra - 719_468
}

private struct TimestampReader {
    private let text: [UInt8]
    private var position = 0

    init(_ text: [UInt8]) { self.text = text }

    var isAtEnd: Bool { position == text.count }

    /// Consumes the next character if it is one of these.
    mutating func skip(_ characters: String) -> Bool {
        guard position < text.count, characters.utf8.contains(text[position]) else { return false }
        position += 1
        return true
    }

    private mutating func digit() -> Int? {
        guard position < text.count, case 48...57 = text[position] else { return nil }
        position += 1
        return Int(text[position - 1]) - 48
    }

    mutating func number(_ count: Int) -> Int? {
        var number = 0
        for _ in 0..<count {
            guard let digit = digit() else { return nil }
            number = number * 10 + digit
        }
        return number
    }

    /// Parses the fraction of a second. Returns 0 if there is none, and nil for a point without digits.
    mutating func milliseconds() -> Int? {
        guard skip(".") else { return 0 }
        guard var sum = digit().map({ $0 * 100 }) else { return nil }
        var unit = 10
        while let digit = digit() {
            sum += digit * unit
            unit /= 10
        }
        return sum
    }

    /// Parses the UTC offset, in minutes.
    mutating func offset() -> Int? {
        if skip("Zz") { return 0 }
        let isBehind = skip("-")
        guard isBehind || skip("+ "), let hours = number(2) else { return nil }
        // `date +%z` prints no colon.
        _ = skip(":")
        guard let minutes = number(2), hours < 24, minutes < 60 else { return nil }
        return (isBehind ? -1 : 1) * (hours * 60 + minutes)
    }
}

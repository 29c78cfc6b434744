public import Primitives

// Cron expressions as defined by crontab(5), evaluated in UTC.

/// A cron expression, such as `*/5 8-18 * * mon-fri`.
///
/// It has five fields: minute, hour, day of month, month and day of week. As crontab(5) specifies, "If both
/// fields are restricted (i.e., do not contain the "*" character), the command will be run when either field
/// matches the current time". Otherwise a day must match both day fields.
public struct Cron: Sendable, Equatable {
    /// A field of a cron expression.
    public enum Field: String, CaseIterable, Sendable {
        case minute
        case hour
        case day = "day of month"
        case month
        case weekday = "day of week"

        /// The valid values. Sunday is both 0 and 7.
        var range: ClosedRange<Int> {
            switch self {
            case .minute: 0...59
            case .hour: 0...23
            case .day: 1...31
            case .month: 1...12
            case .weekday: 0...7
            }
        }

        /// The names that this field accepts in place of numbers, such as `jan` or `sun`, starting with the
        /// lowest value.
        var names: [String] {
            switch self {
            case .minute, .hour, .day: []
            case .month:
                ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"]
            case .weekday: ["sun", "mon", "tue", "wed", "thu", "fri", "sat"]
            }
        }
    }

    /// An error in parsing a cron expression.
    public enum CronParseError: Error, Equatable, Sendable {
        /// The expression has this number of fields instead of five.
        case fieldCount(Int)
        /// A field is invalid for the given reason.
        case field(Field, String)
        /// The `@` shorthand is unknown.
        case unknownShorthand(String)
        /// No date matches, as with 30 February.
        case neverFires
    }

    /// The original expression.
    public private(set) var text: String
    /// The matching values of each field, as a bit set.
    private var sets: [UInt64]
    /// Whether a day needs to match only one of the two day fields.
    private var matchesEitherDay: Bool

    private static let shorthands = [
        "@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *", "@monthly": "0 0 1 * *", "@weekly": "0 0 * * 0",
        "@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@hourly": "0 * * * *",
    ]

    /// A placeholder that never fires, for the decoder to overwrite.
    package init() { (text, sets, matchesEitherDay) = ("", Field.allCases.map { _ in 0 }, false) }

    /// Parses five fields, or a shorthand such as `@daily`.
    public init(_ text: String) throws(CronParseError) {
        var fields = text
        if text.hasPrefix("@") {
            guard let expansion = Self.shorthands[text.lowercased()] else { throw .unknownShorthand(text) }
            fields = expansion
        }
        let parts = fields.split { $0 == " " || $0 == "\t" }
        guard parts.count == Field.allCases.count else { throw .fieldCount(parts.count) }
        var sets: [UInt64] = []
        for (field, part) in zip(Field.allCases, parts) { sets.append(try Self.set(part, field)) }
        self.text = text
        self.sets = sets
        matchesEitherDay = !parts[2].contains("*") && !parts[4].contains("*")
        guard canFire else { throw .neverFires }
    }

    private static func set(_ text: Substring, _ field: Field) throws(CronParseError) -> UInt64 {
        var set: UInt64 = 0
        for part in text.split(separator: ",", omittingEmptySubsequences: false) {
            let halves = part.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
            let range = try range(halves[0], field)
            var step = 1
            if halves.count == 2 {
                guard let number = number(halves[1]), number > 0 else {
                    throw .field(field, "the step in '\(part)' must be a positive number")
                }
                guard halves[0] == "*" || halves[0].contains("-") else {
                    throw .field(field, "the step in '\(part)' must follow * or a range")
                }
                step = number
            }
            for number in stride(from: range.lowerBound, through: range.upperBound, by: step) {
                set |= 1 << UInt64(number)
            }
        }
        // Both 0 and 7 are Sunday.
        if field == .weekday, set & 1 << 7 != 0 { set = set & 0x7f | 1 }
        return set
    }

    private static func range(_ text: Substring, _ field: Field) throws(CronParseError) -> ClosedRange<Int> {
        if text == "*" { return field == .weekday ? 0...6 : field.range }
        let ends = text.split(separator: "-", maxSplits: 1, omittingEmptySubsequences: false)
        let first = try value(ends[0], field)
        guard ends.count == 2 else { return first...first }
        var last = try value(ends[1], field)
        // In a weekday range such as "5-0", the final 0 means Sunday (7). "0-0" is only Sunday.
        if field == .weekday, last == 0, first > 0 { last = 7 }
        guard first <= last else { throw .field(field, "the range '\(text)' ends before it begins") }
        return first...last
    }

    private static func value(_ text: Substring, _ field: Field) throws(CronParseError) -> Int {
        let index = field.names.firstIndex(of: text.lowercased())
        let number = index.map { $0 + field.range.lowerBound } ?? number(text)
        guard let number, field.range.contains(number) else {
            let names = field.names.isEmpty ? "" : " or one of \(field.names.joined(separator: ", "))"
            throw .field(
                field,
                """
                '\(text)' is not a number from \(field.range.lowerBound) to \(field.range.upperBound)\(names)
                """
            )
        }
        return number
    }

    private static func number(_ text: Substring) -> Int? {
        1...4 ~= text.utf8.count && text.utf8.allSatisfy { 48...57 ~= $0 } ? Int(text) : nil
    }

    // MARK: - Times

    private func matches(_ number: Int, _ field: Field) -> Bool {
        let index = Field.allCases.firstIndex(of: field) ?? 0
        return sets[index] & 1 << UInt64(number) != 0
    }

    var matchesEveryHour: Bool { sets[1].nonzeroBitCount == 24 }

    /// Whether any date matches. The weekday can be ignored: every date falls on each weekday within a few
    /// years, and 29 February within 40.
    private var canFire: Bool {
        matchesEitherDay
            || (1...12).contains { month in
                matches(month, .month) && (1...Self.maxDays(month)).contains { matches($0, .day) }
            }
    }

    /// Returns the first matching minute after `time`, or nil beyond the year 9999.
    public func next(after time: WallTime) -> WallTime? {
        guard 0..<253_402_300_800_000 ~= time.milliseconds else { return nil }
        let first = Int(time.milliseconds / 60_000) + 1
        var (day, minute) = (first / 1_440, first % 1_440)
        while true {
            let date = WallTime(milliseconds: Int64(day) * 86_400_000).civil
            if date.year > 9_999 { return nil }
            if matches(date.month, .month), matchesDay(date), let minute = self.minute(from: minute) {
                return WallTime(milliseconds: Int64(day * 1_440 + minute) * 60_000)
            }
            day += 1
            minute = 0
        }
    }

    private func matchesDay(_ date: WallTime.CalendarComponents) -> Bool {
        let (day, weekday) = (matches(date.day, .day), matches(date.weekday, .weekday))
        return matchesEitherDay ? day || weekday : day && weekday
    }

    /// Returns the first matching minute of the day at or after `start`. Both are counted from midnight.
    private func minute(from start: Int) -> Int? {
        for hour in start / 60..<24 where matches(hour, .hour) {
            let minutes = sets[0] & ~0 << UInt64(hour == start / 60 ? start % 60 : 0)
            if minutes != 0 { return hour * 60 + minutes.trailingZeroBitCount }
        }
        return nil
    }

    /// Returns the maximum number of days in a month.
    private static func maxDays(_ month: Int) -> Int {
        switch month {
        case 2: 29
        case 4, 6, 9, 11: 30
        default: 31
        }
    }
}

extension Limits {
    /// The maximum length of a cron expression in bytes.
    public static let cronBytes = 1_024
}

// MARK: - Binary encoding

// The encoding stores the parsed fields as well as the text, so that releases with different parsers compute
// the same times.
extension Cron: FieldCodable {
    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&text)
        for (index, field) in Field.allCases.enumerated() {
            try f.hidden(&sets[index])
            try f.check(sets[index] != 0 && sets[index] >> UInt64(field.range.upperBound + 1) == 0)
        }
        try f.hidden(&matchesEitherDay)
        try f.check(text.utf8.count <= Limits.cronBytes && canFire)
    }
}

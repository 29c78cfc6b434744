public import Primitives

// Times of the calendar that come again and again, as crontab(5) tells them, in UTC.

/// Minutes at which something happens, as in `*/5 8-18 * * mon-fri`.
///
/// Five fields: minute, hour, day of month, month, day of week. As crontab(5) has it: "If both fields are
/// restricted (i.e., do not contain the "*" character), the command will be run when either field matches the
/// current time"; else a day has to match both.
public struct Cron: Sendable, Equatable {
    /// One of the five.
    public enum Field: String, CaseIterable, Sendable {
        case minute
        case hour
        case day = "day of month"
        case month
        case weekday = "day of week"

        /// The numbers that it takes. Sunday is 0, and 7 as well.
        var range: ClosedRange<Int> {
            switch self {
            case .minute: 0...59
            case .hour: 0...23
            case .day: 1...31
            case .month: 1...12
            case .weekday: 0...7
            }
        }

        /// Names for its numbers, beginning with the least.
        var names: [String] {
            switch self {
            case .minute, .hour, .day: []
            case .month:
                ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"]
            case .weekday: ["sun", "mon", "tue", "wed", "thu", "fri", "sat"]
            }
        }
    }

    /// Why a text tells no times.
    public enum Mistake: Error, Equatable, Sendable {
        /// There are so many fields, not five.
        case fieldCount(Int)
        /// This field makes no sense, for this reason.
        case field(Field, String)
        /// There is no such word in place of the fields.
        case word(String)
        /// There are no such days, as in 30 February.
        case neverFires
    }

    /// The text that it was made of.
    public let text: String
    /// The numbers of each field, as bits.
    private let sets: [UInt64]
    /// Whether a day needs to match one of its two fields only.
    private let takesEitherDay: Bool

    private static let words = [
        "@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *", "@monthly": "0 0 1 * *", "@weekly": "0 0 * * 0",
        "@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@hourly": "0 * * * *",
    ]

    /// A placeholder that never fires, for the decoder to overwrite.
    init() { (text, sets, takesEitherDay) = ("", Field.allCases.map { _ in 0 }, false) }

    /// Reads five fields, or a word for them.
    public init(_ text: String) throws(Mistake) {
        var fields = text
        if text.hasPrefix("@") {
            guard let meant = Self.words[text.lowercased()] else { throw .word(text) }
            fields = meant
        }
        let parts = fields.split { $0 == " " || $0 == "\t" }
        guard parts.count == Field.allCases.count else { throw .fieldCount(parts.count) }
        var sets: [UInt64] = []
        for (field, part) in zip(Field.allCases, parts) { sets.append(try Self.set(part, field)) }
        self.text = text
        self.sets = sets
        takesEitherDay = !parts[2].contains("*") && !parts[4].contains("*")
        guard fires else { throw .neverFires }
    }

    private static func set(_ text: Substring, _ field: Field) throws(Mistake) -> UInt64 {
        var set: UInt64 = 0
        for part in text.split(separator: ",", omittingEmptySubsequences: false) {
            let halves = part.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
            let range = try range(halves[0], field)
            var step = 1
            if halves.count == 2 {
                guard let number = number(halves[1]), number > 0 else {
                    throw .field(field, "'\(part)' has no step that is a number from 1 on")
                }
                guard halves[0] == "*" || halves[0].contains("-") else {
                    throw .field(field, "'\(part)' has a step without * or a range before it")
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

    private static func range(_ text: Substring, _ field: Field) throws(Mistake) -> ClosedRange<Int> {
        if text == "*" { return field == .weekday ? 0...6 : field.range }
        let ends = text.split(separator: "-", maxSplits: 1, omittingEmptySubsequences: false)
        let first = try value(ends[0], field)
        guard ends.count == 2 else { return first...first }
        var last = try value(ends[1], field)
        // A week may end with Sunday, but "0-0" is Sunday alone.
        if field == .weekday, last == 0, first > 0 { last = 7 }
        guard first <= last else { throw .field(field, "'\(text)' ends before it begins") }
        return first...last
    }

    private static func value(_ text: Substring, _ field: Field) throws(Mistake) -> Int {
        let place = field.names.firstIndex(of: text.lowercased())
        let number = place.map { $0 + field.range.lowerBound } ?? number(text)
        guard let number, field.range.contains(number) else {
            let names = field.names.isEmpty ? "" : ", nor one of \(field.names.joined(separator: ", "))"
            throw .field(
                field,
                "'\(text)' is no number from \(field.range.lowerBound) to \(field.range.upperBound)\(names)")
        }
        return number
    }

    private static func number(_ text: Substring) -> Int? {
        1...4 ~= text.utf8.count && text.utf8.allSatisfy { 48...57 ~= $0 } ? Int(text) : nil
    }

    // MARK: - Times

    private func has(_ number: Int, _ field: Field) -> Bool {
        let place = Field.allCases.firstIndex(of: field) ?? 0
        return sets[place] & 1 << UInt64(number) != 0
    }

    /// Whether there is such a day in any year. Each date but 29 February comes on all days of the week
    /// within some years, and that one within 40.
    private var fires: Bool {
        takesEitherDay
            || (1...12).contains { month in
                has(month, .month) && (1...Self.longest(month)).contains { has($0, .day) }
            }
    }

    /// The first such minute after a time; nil only after the year 9999.
    public func next(after time: WallTime) -> WallTime? {
        guard 0..<253_402_300_800_000 ~= time.milliseconds else { return nil }
        let first = Int(time.milliseconds / 60_000) + 1
        var (day, minute) = (first / 1_440, first % 1_440)
        while true {
            let date = WallTime(milliseconds: Int64(day) * 86_400_000).civil
            if date.year > 9_999 { return nil }
            if has(date.month, .month), isDay(date), let minute = self.minute(from: minute) {
                return WallTime(milliseconds: Int64(day * 1_440 + minute) * 60_000)
            }
            day += 1
            minute = 0
        }
    }

    private func isDay(_ date: WallTime.Civil) -> Bool {
        let (day, weekday) = (has(date.day, .day), has(date.weekday, .weekday))
        return takesEitherDay ? day || weekday : day && weekday
    }

    /// The first minute of a day, from one on.
    private func minute(from start: Int) -> Int? {
        for hour in start / 60..<24 where has(hour, .hour) {
            let minutes = sets[0] & ~0 << UInt64(hour == start / 60 ? start % 60 : 0)
            if minutes != 0 { return hour * 60 + minutes.trailingZeroBitCount }
        }
        return nil
    }

    /// How many days a month has at most.
    private static func longest(_ month: Int) -> Int {
        switch month {
        case 2: 29
        case 4, 6, 9, 11: 30
        default: 31
        }
    }
}

extension Limits {
    /// What tells the times of a schedule is no longer than this, in bytes.
    public static let cronBytes = 1_024
}

// MARK: - Binary form

// With what the text was understood as, so that all versions of this program go by the same times.
extension Cron: Coded {
    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        text = try reader.string()
        var sets: [UInt64] = []
        for field in Field.allCases {
            let set = try reader.varint()
            guard set != 0, set >> UInt64(field.range.upperBound + 1) == 0 else { throw .malformed }
            sets.append(set)
        }
        self.sets = sets
        takesEitherDay = try reader.bool()
        guard text.utf8.count <= Limits.cronBytes, fires else { throw .malformed }
    }

    package func encode(into writer: inout ByteWriter) {
        writer.string(text)
        for set in sets { writer.varint(set) }
        writer.bool(takesEitherDay)
    }
}

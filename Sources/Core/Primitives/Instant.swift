// Time is an input: pure code receives instants and never reads a clock.

/// A point on a node's monotonic clock, in nanoseconds from an arbitrary origin.
public struct Instant: Hashable, Comparable, Sendable {
    /// Nanoseconds since the origin.
    public let nanoseconds: Int64
    /// Creates an instant from nanoseconds since the origin.
    public init(nanoseconds: Int64) { self.nanoseconds = nanoseconds }

    /// The origin.
    public static var zero: Instant { Instant(nanoseconds: 0) }
    /// An instant later than all others.
    public static var never: Instant { Instant(nanoseconds: .max) }

    /// Orders by time.
    public static func < (a: Instant, b: Instant) -> Bool { a.nanoseconds < b.nanoseconds }
    /// Adds a duration, saturating at ``never``.
    public static func + (a: Instant, span: TimeAmount) -> Instant {
        let (sum, overflow) = a.nanoseconds.addingReportingOverflow(span.nanoseconds)
        return overflow ? .never : Instant(nanoseconds: sum)
    }
    /// Returns the duration from `b` to `a`, which is negative if `a` is earlier.
    public static func - (a: Instant, b: Instant) -> TimeAmount {
        TimeAmount(nanoseconds: a.nanoseconds &- b.nanoseconds)
    }

    package func earlier(by span: TimeAmount) -> Instant {
        Instant(nanoseconds: nanoseconds - span.nanoseconds)
    }
}

extension Instant {
    /// A duration in nanoseconds. It takes eight bytes, whereas the standard library's `Duration` takes
    /// sixteen.
    public struct TimeAmount: Hashable, Comparable, Sendable {
        /// The length, which may be negative.
        public let nanoseconds: Int64
        /// Creates a duration from nanoseconds.
        public init(nanoseconds: Int64) { self.nanoseconds = nanoseconds }

        /// The zero duration.
        public static var zero: TimeAmount { TimeAmount(nanoseconds: 0) }
        /// Returns a duration in milliseconds, saturating at 292 years.
        public static func milliseconds(_ count: Int) -> TimeAmount { scaled(count, 1_000_000) }
        /// Returns a duration in microseconds, saturating at 292 years.
        public static func microseconds(_ count: Int) -> TimeAmount { scaled(count, 1_000) }
        /// Returns a duration in seconds, saturating at 292 years.
        public static func seconds(_ count: Int) -> TimeAmount { scaled(count, 1_000_000_000) }

        /// Whole milliseconds, rounded towards zero.
        public var milliseconds: Int64 { nanoseconds / 1_000_000 }
        /// Whole microseconds, rounded towards zero.
        public var microseconds: Int64 { nanoseconds / 1_000 }

        /// Orders by length.
        public static func < (a: TimeAmount, b: TimeAmount) -> Bool { a.nanoseconds < b.nanoseconds }
        /// Returns the sum. Traps on overflow.
        public static func + (a: TimeAmount, b: TimeAmount) -> TimeAmount {
            TimeAmount(nanoseconds: a.nanoseconds + b.nanoseconds)
        }
        /// Returns the difference. Traps on overflow.
        public static func - (a: TimeAmount, b: TimeAmount) -> TimeAmount {
            TimeAmount(nanoseconds: a.nanoseconds - b.nanoseconds)
        }
        /// Multiplies a duration by `factor`. Traps on overflow.
        public static func * (a: TimeAmount, factor: Int) -> TimeAmount {
            TimeAmount(nanoseconds: a.nanoseconds * Int64(factor))
        }

        private static func scaled(_ count: Int, _ unit: Int64) -> TimeAmount {
            let (product, overflow) = Int64(count).multipliedReportingOverflow(by: unit)
            return TimeAmount(nanoseconds: overflow ? (count < 0 ? .min : .max) : product)
        }
    }
}

/// A wall-clock time: milliseconds since 1970-01-01T00:00:00Z, without leap seconds.
public struct WallTime: Hashable, Comparable, Sendable {
    /// Milliseconds since 1970.
    public let milliseconds: Int64
    /// Creates a time from milliseconds since 1970.
    public init(milliseconds: Int64) { self.milliseconds = milliseconds }
    /// Orders by time.
    public static func < (a: WallTime, b: WallTime) -> Bool { a.milliseconds < b.milliseconds }

    /// RFC 3339 in UTC with milliseconds, as in `2026-11-22T10:52:33.120Z`.
    public var rfc3339: String {
        let civil = self.civil
        var text: [UInt8] = []
        // Formatted by hand for speed: a response may contain thousands of timestamps.
        func add(_ mark: Unicode.Scalar, _ twoDigits: Int, to builder: inout ByteBuilder) {
            builder.byte(UInt8(ascii: mark))
            builder.byte(UInt8(48 + twoDigits / 10))
            builder.byte(UInt8(48 + twoDigits % 10))
        }
        text.append(atMost: 2 * ByteBuilder.maxDecimalCount) { builder in
            if civil.year < 0 { builder.text("-") }
            for power in [1_000, 100, 10] where abs(civil.year) < power { builder.text("0") }
            builder.decimal(UInt64(abs(civil.year)))
            add("-", civil.month, to: &builder)
            add("-", civil.day, to: &builder)
            add("T", civil.hour, to: &builder)
            add(":", civil.minute, to: &builder)
            add(":", civil.second, to: &builder)
            add(".", civil.millisecond / 10, to: &builder)
            builder.decimal(UInt64(civil.millisecond % 10))
            builder.text("Z")
        }
        return String(decoding: text, as: UTF8.self)
    }

    /// The format of the `Date` header (RFC 9110, section 5.6.7), as in `Sun, 22 Nov 2026 10:52:33 GMT`.
    public var httpDate: String {
        let civil = self.civil
        let weekdays = ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"]
        let months = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"]
        let clock = "\(twoDigits(civil.hour)):\(twoDigits(civil.minute)):\(twoDigits(civil.second))"
        let day = "\(twoDigits(civil.day)) \(months[civil.month - 1]) \(civil.year)"
        return "\(weekdays[civil.weekday]), \(day) \(clock) GMT"
    }

    private func twoDigits(_ number: Int) -> String { number < 10 ? "0\(number)" : "\(number)" }

    /// The components of a time in the Gregorian calendar, in UTC.
    public struct CalendarComponents: Sendable {
        /// The date. Months and days start at 1.
        public let year, month, day: Int
        /// The day of the week, where Sunday is 0.
        public let weekday: Int
        /// The time of the day.
        public let hour, minute, second, millisecond: Int
    }

    /// The calendar components, computed as in Howard Hinnant's "chrono-Compatible Low-Level Date
    /// Algorithms".
    public var civil: CalendarComponents {
        let dayMilliseconds = 86_400_000
        let total = Int(milliseconds)
        let days = total >= 0 ? total / dayMilliseconds : (total - dayMilliseconds + 1) / dayMilliseconds
        let rest = total - days * dayMilliseconds
        let z = days + 719_468
        let era = (z >= 0 ? z : z - 146_096) / 146_097
        let dayOfEra = z - era * 146_097
        let yearOfEra = (dayOfEra - dayOfEra / 1460 + dayOfEra / 36_524 - dayOfEra / 146_096) / 365
        let dayOfYear = dayOfEra - (365 * yearOfEra + yearOfEra / 4 - yearOfEra / 100)
        let shifted = (5 * dayOfYear + 2) / 153
        let day = dayOfYear - (153 * shifted + 2) / 5 + 1
        let month = shifted < 10 ? shifted + 3 : shifted - 9
        let year = yearOfEra + era * 400 + (month <= 2 ? 1 : 0)
        return CalendarComponents(
            year: year, month: month, day: day, weekday: ((days + 4) % 7 + 7) % 7, hour: rest / 3_600_000,
            minute: rest / 60_000 % 60, second: rest / 1000 % 60, millisecond: rest % 1000)
    }
}

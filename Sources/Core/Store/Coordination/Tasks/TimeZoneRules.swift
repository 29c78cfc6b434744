package import Primitives

/// A time zone's offsets from UTC. A schedule stores the rules and not only the zone's name, so that all
/// replicas compute the same times whatever tzdata they have. All times and offsets are in milliseconds.
package struct TimeZoneRules: FieldCodable, Equatable {
    /// The zone has `offset` from `time` on.
    struct Change: FieldCodable, Equatable {
        var time: Int64 = 0, offset: Int64 = 0

        mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
            try f.hidden(&time)
            try f.hidden(&offset)
        }
    }

    /// A change that recurs each year, such as on the last Sunday of March.
    struct YearlyChange: FieldCodable, Equatable {
        /// Week 5 is the last week of the month, and weekday 0 is Sunday.
        var month = 1, week = 1, weekday = 0
        /// The change, with its time counted from midnight UTC of that day.
        var change = Change()

        mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
            try f.hidden(&month)
            try f.hidden(&week)
            try f.hidden(&weekday)
            try f.hidden(&change)
        }

        fileprivate var isValid: Bool {
            1...12 ~= month && 1...5 ~= week && 0...6 ~= weekday && change.time.magnitude <= 8 * day
        }

        fileprivate func occurrence(in year: Int) -> Change {
            let earliest =
                week == 5 ? Self.firstDay(year, month + 1) - 7 : Self.firstDay(year, month) + 7 * (week - 1)
            let midnight = WallTime(milliseconds: Int64(earliest) * day)
            let days = earliest + (weekday - midnight.civil.weekday + 7) % 7
            return Change(time: Int64(days) * day + change.time, offset: change.offset)
        }

        /// Returns the days from 1970 to the first of a month. Month 13 is the next January.
        private static func firstDay(_ year: Int, _ month: Int) -> Int {
            // In a year that starts in March, the leap day comes last.
            let (years, months) = month > 2 ? (year, month - 3) : (year - 1, month + 9)
            let leapDays = years / 4 - years / 100 + years / 400
            return 365 * years + leapDays + (153 * months + 2) / 5 - 719_468
        }
    }

    /// A span of time with a constant offset.
    private struct Period {
        var start: Int64 = 0, end = Int64.max
        var offset: Int64, previousOffset: Int64
    }

    private static let day: Int64 = 86_400_000
    /// The years 1970 to 9999.
    private static let supportedTimes: Range<Int64> = 0..<253_402_300_800_000

    /// The IANA name, such as `Europe/Berlin`.
    package internal(set) var name = ""
    var initialOffset: Int64 = 0
    /// The individually listed changes, in order.
    var changes: [Change] = []
    /// The changes that recur after the last listed one.
    var yearlyChanges: [YearlyChange] = []

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name)
        try f.hidden(&initialOffset)
        try f.list("changes", &changes)
        try f.list("yearly_changes", &yearlyChanges)
        try f.check(isValid, "time_zone", "has invalid rules")
    }

    var isValid: Bool {
        let offsets = [initialOffset] + changes.map(\.offset) + yearlyChanges.map(\.change.offset)
        return Limits.isValidName(name) && changes.count <= 512 && yearlyChanges.count <= 2
            && offsets.allSatisfy { $0.magnitude < Self.day } && yearlyChanges.allSatisfy(\.isValid)
            && changes.allSatisfy { Self.supportedTimes ~= $0.time }
            && zip(changes, changes.dropFirst()).allSatisfy { $0.time < $1.time }
    }

    /// Returns the first run of `cron` after `time`, or nil beyond the year 9999.
    ///
    /// Local times that a change skips run once, at the change, and repeated ones run only the first time. An
    /// expression that matches every hour follows the clock instead, so that it keeps its interval.
    package func next(_ cron: Cron, after time: WallTime) -> WallTime? {
        var cursor = time.milliseconds
        while Self.supportedTimes ~= cursor {
            let period = period(containing: cursor + 1)
            var local = cursor + period.offset
            if !cron.matchesEveryHour {
                let lastBeforeChange = period.start + period.previousOffset - 1
                local = cursor < period.start ? lastBeforeChange : max(local, lastBeforeChange)
            }
            guard let match = cron.next(after: WallTime(milliseconds: max(0, local))) else { return nil }
            let run = max(period.start, match.milliseconds - period.offset)
            if run < period.end { return WallTime(milliseconds: run) }
            // Offsets differ by less than two days, so periods long before the match have no run.
            cursor = max(period.end - 1, run - 2 * Self.day)
        }
        return nil
    }

    private func period(containing time: Int64) -> Period {
        let lastListed = changes.last?.time ?? 0
        let year = WallTime(milliseconds: time).civil.year
        let recurring = (year - 2...year + 1).flatMap { year in yearlyChanges.map { $0.occurrence(in: year) }
        }
        var period = Period(offset: initialOffset, previousOffset: initialOffset)
        for change in changes + recurring.filter({ $0.time > lastListed }).sorted(by: { $0.time < $1.time }) {
            guard change.time <= time else {
                period.end = change.time
                break
            }
            period = Period(start: change.time, offset: change.offset, previousOffset: period.offset)
        }
        return period
    }
}

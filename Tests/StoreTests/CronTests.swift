import Primitives
import Testing

@testable import Store

/// Parses a UTC time such as `2027-02-28 23:59` or `2027-02-28 23:59:30`.
func wallTime(_ text: String) -> WallTime {
    let parts = text.split { "- :".contains($0) }.compactMap { Int64($0) }
    // Howard Hinnant's `days_from_civil` algorithm.
    let year = parts[0] - (parts[1] <= 2 ? 1 : 0)
    let yearOfEra = year % 400
    let dayOfYear = (153 * ((parts[1] + 9) % 12) + 2) / 5 + parts[2] - 1
    let days = year / 400 * 146_097 + yearOfEra * 365 + yearOfEra / 4 - yearOfEra / 100 + dayOfYear - 719_468
    let seconds = parts.count > 5 ? parts[5] : 0
    return WallTime(milliseconds: (((days * 24 + parts[3]) * 60 + parts[4]) * 60 + seconds) * 1_000)
}

@Suite struct CronTests {
    // 2026-12-18 is a Friday.
    @Test(arguments: [
        ("* * * * *", "2026-12-18 15:49:59", "2026-12-18 15:50"),
        ("* * * * *", "2026-12-18 15:50", "2026-12-18 15:51"),
        ("*/5 * * * *", "2026-12-18 15:50", "2026-12-18 15:55"),
        ("*/5 * * * *", "2026-12-31 23:55:01", "2027-01-01 00:00"),
        ("7-59/20 * * * *", "2026-12-18 15:47", "2026-12-18 16:07"),
        ("0 9,17 * * *", "2026-12-18 09:00", "2026-12-18 17:00"),
        ("30 4 * * *", "2026-12-18 04:30:00", "2026-12-19 04:30"),
        // The ends of months and years.
        ("0 0 31 * *", "2027-01-31 00:00", "2027-03-31 00:00"),
        ("0 0 30 * *", "2027-01-30 00:00", "2027-03-30 00:00"),
        ("59 23 31 12 *", "2026-12-31 23:59", "2027-12-31 23:59"),
        ("0 0 1 * *", "2026-12-01 00:00", "2027-01-01 00:00"),
        // Leap years: 2000 is one, but 2100 is not.
        ("0 0 29 2 *", "2026-12-18 00:00", "2028-02-29 00:00"),
        ("0 0 29 feb *", "2096-02-29 00:00", "2104-02-29 00:00"),
        ("0 0 29 2 *", "1996-02-29 00:00", "2000-02-29 00:00"),
        ("0 12 28 2 *", "2027-02-28 12:00", "2028-02-28 12:00"),
        // Days of the week: 0 and 7 are Sunday.
        ("0 0 * * 0", "2026-12-18 00:00", "2026-12-20 00:00"),
        ("0 0 * * 7", "2026-12-20 00:00", "2026-12-27 00:00"),
        ("0 0 * * 0-0", "2026-12-18 00:00", "2026-12-20 00:00"),
        ("0 0 * * sun-sun", "2026-12-20 00:00", "2026-12-27 00:00"),
        ("0 0 * * 7-0", "2026-12-20 00:00", "2026-12-27 00:00"),
        ("0 0 * * 0-7", "2026-12-20 00:00", "2026-12-21 00:00"),
        ("0 8 * * MON-Fri", "2026-12-18 08:00", "2026-12-21 08:00"),
        ("0 8 * * sat-sun", "2026-12-19 08:00", "2026-12-20 08:00"),
        ("0 8 * * 5-7", "2026-12-20 08:00", "2026-12-25 08:00"),
        ("0 8 * * tue,thu", "2026-12-18 08:00", "2026-12-22 08:00"),
        // If both day fields are restricted, either may match. This is the example from crontab(5).
        ("30 4 1,15 * 5", "2026-12-18 04:30", "2026-12-25 04:30"),
        ("30 4 1,15 * 5", "2026-12-25 04:30", "2027-01-01 04:30"),
        ("30 4 1,15 * 5", "2027-01-08 04:30", "2027-01-15 04:30"),
        ("30 4 1,16 * 5", "2027-01-15 04:30", "2027-01-16 04:30"),
        // If one day field contains *, both must match.
        ("0 0 */2 * 1", "2026-12-18 00:00", "2026-12-21 00:00"),
        ("0 0 */2 * 1", "2026-12-21 00:00", "2027-01-11 00:00"),
        ("0 0 29 2 */7", "2026-12-18 00:00", "2032-02-29 00:00"),
        ("@hourly", "2026-12-18 15:00", "2026-12-18 16:00"),
        ("@daily", "2026-12-18 15:00", "2026-12-19 00:00"),
        ("@weekly", "2026-12-18 15:00", "2026-12-20 00:00"),
        ("@monthly", "2026-12-18 15:00", "2027-01-01 00:00"),
        ("@Yearly", "2027-01-01 00:00", "2028-01-01 00:00"),
        ("  0\t0 1 jan *  ", "1970-01-01 00:00", "1971-01-01 00:00"),
    ])
    func `next returns the first matching time after a given time`(text: String, after: String, next: String)
        throws
    {
        let found = try Cron(text).next(after: wallTime(after))
        #expect(found?.rfc3339 == wallTime(next).rfc3339)
        #expect(wallTime(next).rfc3339.hasPrefix(next.prefix(10)))
    }

    @Test(arguments: [
        ("60 * * * *", Cron.Field.minute, "60"), ("* 24 * * *", .hour, "24"), ("* * 0 * *", .day, "0"),
        ("* * 32 * *", .day, "32"), ("* * * 13 *", .month, "13"), ("* * * * 8", .weekday, "8"),
        ("* * * juni *", .month, "juni"), ("* * * * monday", .weekday, "monday"),
        ("5-3 * * * *", .minute, "5-3"),
        ("*/0 * * * *", .minute, "*/0"), ("5/10 * * * *", .minute, "5/10"), ("1, * * * *", .minute, "''"),
        ("-1 * * * *", .minute, "''"), ("+1 * * * *", .minute, "+1"), ("1-2-3 * * * *", .minute, "2-3"),
        ("*/x * * * *", .minute, "*/x"), ("*-5 * * * *", .minute, "*"), ("٣ * * * *", .minute, "٣"),
        ("99999999999999999999 * * * *", .minute, "999"), ("* mon * * *", .hour, "mon"),
    ])
    func `an invalid cron field is rejected with an error that names the field`(
        text: String, field: Cron.Field, part: String
    ) {
        let mistake = #expect(throws: Cron.CronParseError.self) { try Cron(text) }
        guard case .field(field, let reason) = mistake else {
            Issue.record("\(text): \(String(describing: mistake))")
            return
        }
        #expect(reason.contains(part))
    }

    @Test func `impossible dates, wrong field counts and unknown shorthands are rejected`() {
        for text in ["30 2 30 2 *", "0 0 31 4,6,9,11 *", "0 0 30-31 feb *", "0 0 31 2 */2"] {
            #expect(throws: Cron.CronParseError.neverFires) { try Cron(text) }
        }
        #expect(throws: Never.self) { try Cron("0 0 31 2 mon") }
        #expect(throws: Cron.CronParseError.fieldCount(4)) { try Cron("* * * *") }
        #expect(throws: Cron.CronParseError.fieldCount(6)) { try Cron("0 * * * * *") }
        #expect(throws: Cron.CronParseError.fieldCount(0)) { try Cron("") }
        #expect(throws: Cron.CronParseError.unknownShorthand("@reboot")) { try Cron("@reboot") }
    }

    /// Compares with the dates of the `Date` header, which independent code computes.
    @Test func `next matches a brute-force calendar search for random expressions`() throws {
        var random = TestRandom(seed: 5)
        let months = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"]
        let weekdays = ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"]
        for _ in 0..<100 {
            let (day, month) = (1 + random.below(28), 1 + random.below(12))
            let (weekday, hour, minute) = (random.below(7), random.below(24), random.below(60))
            let isStar = (random.below(2) == 0, random.below(2) == 0, random.below(2) == 0)
            let fields = [
                "\(minute)", "\(hour)", isStar.0 ? "*" : "\(day)", isStar.1 ? "*" : "\(month)",
                isStar.2 ? "*" : "\(weekday)",
            ]
            let start = Int64(1_700_000_000_000) + Int64(random.below(100_000)) * 600_000
            var time = start / 86_400_000 * 86_400_000 + Int64(hour * 60 + minute) * 60_000
            while true {
                // As in `Sun, 22 Nov 2026 10:52:33 GMT`.
                let date = WallTime(milliseconds: time).httpDate.split { " ,".contains($0) }
                let isDay = (isStar.0 || Int(date[1]) == day, isStar.2 || date[0] == weekdays[weekday])
                let suits = isStar.0 || isStar.2 ? isDay.0 && isDay.1 : isDay.0 || isDay.1
                if time > start, suits, isStar.1 || date[2] == months[month - 1] { break }
                time += 86_400_000
            }
            let text = fields.joined(separator: " ")
            let found = try Cron(text).next(after: WallTime(milliseconds: start))
            #expect(found?.rfc3339 == WallTime(milliseconds: time).rfc3339, "\(text)")
        }
    }

    @Test func `next returns nil after the year 9999 and before 1970`() throws {
        let last = try #require(try Cron("59 23 31 12 *").next(after: wallTime("9999-01-01 00:00")))
        #expect(last.rfc3339 == "9999-12-31T23:59:00.000Z")
        #expect(try Cron("* * * * *").next(after: last) == nil)
        #expect(try Cron("* * * * *").next(after: WallTime(milliseconds: .max)) == nil)
        #expect(try Cron("* * * * *").next(after: WallTime(milliseconds: -1)) == nil)
    }
}

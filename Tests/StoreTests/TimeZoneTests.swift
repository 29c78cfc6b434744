import Primitives
import Testing

@testable import Store

@Suite struct TimeZoneTests {
    private static let berlin = "CET-1CEST,M3.5.0,M10.5.0/3"

    /// Returns a TZif file in which UTC becomes UTC+1 on 1 January 2022, and the footer applies from then.
    private func file(_ footer: String) -> [UInt8] {
        func bytes(_ number: Int, _ size: Int = 4) -> [UInt8] {
            (0..<size).reversed().map { UInt8(truncatingIfNeeded: number >> (8 * $0)) }
        }
        let blocks = [4, 8].flatMap { size -> [[UInt8]] in
            [
                Array("TZif2".utf8), bytes(0, 27), bytes(1), bytes(2), bytes(1),
                bytes(1_640_995_200, size), [1], bytes(0), [0, 0], bytes(3_600), [0, 0], [0],
            ]
        }
        return blocks.flatMap(\.self) + Array("\n\(footer)\n".utf8)
    }

    @Test(arguments: [
        (berlin, "30 2 * * *", ["2027-03-27 01:30", "2027-03-28 01:00", "2027-03-29 00:30"]),
        (berlin, "0,30 2,3 * * *", ["2027-03-27 02:30", "2027-03-28 01:00", "2027-03-28 01:30"]),
        (berlin, "30 2 * * *", ["2027-10-30 00:30", "2027-10-31 00:30", "2027-11-01 01:30"]),
        (berlin, "30 * * * *", ["2027-03-28 00:30", "2027-03-28 01:30", "2027-03-28 02:30"]),
        (berlin, "30 * * * *", ["2027-10-31 00:30", "2027-10-31 01:30", "2027-10-31 02:30"]),
        (berlin, "0 0 29 2 *", ["2096-02-28 23:00", "2104-02-28 23:00"]),
        ("<+01>-1", "0 12 * * *", ["2021-12-30 12:00", "2021-12-31 12:00", "2022-01-01 11:00"]),
        ("EST5EDT,M3.2.0,M11.1.0", "0 9 * * *", ["2027-03-13 14:00", "2027-03-14 13:00"]),
        ("<+1030>-10:30<+11>-11,M10.1.0,M4.1.0", "15 2 * * *", ["2027-10-01 15:45", "2027-10-02 15:30"]),
        ("<-02>2<-01>,M3.5.0/-1,M10.5.0/0", "30 23 * * *", ["2027-03-27 01:30", "2027-03-28 01:00"]),
    ])
    func `runs follow the zone's changes`(footer: String, text: String, runs: [String]) throws {
        let (zone, cron) = (try #require(TZif.rules(named: "Z", from: file(footer))), try Cron(text))
        let times = runs.map { wallTime($0) }
        for (previous, next) in zip(times, times.dropFirst()) {
            let step = max(600_000, Int(next.milliseconds - previous.milliseconds) / 20)
            let between = Array(stride(from: previous.milliseconds, to: next.milliseconds, by: step))
            for time in between + [next.milliseconds - 1] {
                #expect(zone.next(cron, after: WallTime(milliseconds: time)) == next)
            }
        }
    }

    @Test func `damaged files are rejected`() {
        let whole = file(Self.berlin)
        for count in whole.indices { #expect(TZif.rules(named: "Z", from: Array(whole[..<count])) == nil) }
        for footer in ["A1B,M13.1.0,M1.1.0", "A99B,M3.1.0,M9.1.0", "A1B,J60,J300", "A,M,M"] {
            #expect(TZif.rules(named: "Z", from: file(footer)) == nil)
        }
    }

    @Test func `a restored schedule does not run again in the repeated hour`() throws {
        var store = TimedStore()
        store.clockOffset = wallTime("2027-10-31 00:00").milliseconds - store.now
        var plan = SchedulePlan(try Cron("30 2 * * *"), NewTask(kind: "k"))
        store.task(PutSchedule("s", plan))
        plan.zone = TZif.rules(named: "Europe/Berlin", from: file(Self.berlin))
        store.task(PutSchedule("s", plan))
        let isSame = try store.restore()
        #expect(isSame && store.keyspace.schedule("s")?.plan == plan)
        store.advance(3 * 3_600_000)
        #expect(store.keyspace.tasks(limit: 9).tasks.map(\.createdAt) == [wallTime("2027-10-31 00:30")])
    }
}

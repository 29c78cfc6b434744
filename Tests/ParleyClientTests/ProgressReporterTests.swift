import Glibc
import Primitives
import Synchronization
import Testing

@testable import CLISupport

@Suite(.timeLimit(.minutes(1))) struct ProgressTests {
    private static let (kilo, mega) = (1 << 10, 1 << 20)

    @Test(
        arguments: [
            (0, nil, nil, "did 0 B"),
            (0, 5 * mega, nil, "did 0 B of 5.0 MiB"),
            (1_023, nil, nil, "did 1023 B, 256 B/s"),
            (40 * mega, 84 * mega, nil, "did 40 MiB of 84 MiB, 10 MiB/s, 5s left"),
            (84 * mega, 84 * mega, nil, "did 84 MiB of 84 MiB, 21 MiB/s"),
            (85 * mega, 84 * mega, nil, "did 85 MiB, 21 MiB/s"),
            (9 * mega + 900 * kilo, nil, nil, "did 9.9 MiB, 2.5 MiB/s"),
            (3 << 40, 7 << 50, nil, "did 3.0 TiB of 7168 TiB, 768 GiB/s, 2h39m left"),
            (999, nil, "keys", "did 999 keys, 250/s"),
            (1_000, 1_234_567, "keys", "did 1,000 of 1,234,567 keys, 250/s, 1h22m left"),
            (4_000, 4_001, "keys", "did 4,000 of 4,001 keys, 1,000/s, 1s left"),
        ] as [(Int, Int?, String?, String)])
    func `a progress line shows the amount done, total, rate and estimated time left`(
        done: Int, total: Int?, unit: String?, line: String
    ) {
        #expect(
            ProgressReporter.format("did", done, of: total, unit, after: .seconds(4), remaining: nil) == line)
    }

    @Test func `a time-limited operation shows its remaining time`() {
        func arguments(_ remaining: Instant.TimeAmount) -> String {
            ProgressReporter.format(
                "get:", 9_000, of: nil, "requests", after: .seconds(3), remaining: remaining)
        }
        #expect(arguments(.milliseconds(1_200)) == "get: 9,000 requests, 3,000/s, 2s left")
        #expect(arguments(.milliseconds(-1)) == "get: 9,000 requests, 3,000/s")
        #expect(ProgressReporter.format("waiting", for: .milliseconds(1_700), of: nil) == "waiting: 2s")
        #expect(
            ProgressReporter.format("measuring", for: .seconds(3), of: .seconds(90))
                == "measuring: 3s of 1m30s")
    }

    @Test func `a status line is truncated so that the terminal does not wrap it`() {
        #expect(StatusLine.truncate("saved 40 MiB", columns: 13) == "saved 40 MiB")
        #expect(StatusLine.truncate("saved 40 MiB", columns: 12) == "saved 40 Mi")
        #expect(StatusLine.truncate("saved 40 MiB", columns: 1) == "")
        #expect(StatusLine.truncate(String(repeating: "x", count: 300), columns: 200).count == 80)
    }

    /// Collects log lines.
    private final class Lines: Sendable {
        private let lines = Mutex<[String]>([])
        func add(_ line: String) { lines.withLock { $0.append(line) } }
        var all: [String] { lines.withLock { $0 } }
    }

    @Test func `progress is logged at the configured interval`() {
        let lines = Lines()
        var rare = ProgressReporter(every: .seconds(3_600)) { lines.add($0) }
        rare.show("did", 0)
        #expect(lines.all.isEmpty && !rare.isDue)
        var often = ProgressReporter(every: .zero) { lines.add($0) }
        #expect(often.isDue)
        for bytes in [0, 1 << 40] { often.show("did", bytes) }
        #expect(lines.all.count == 2 && lines.all[0] == "did 0 B" && lines.all[1].hasPrefix("did 1.0 TiB, "))
    }

    @Test func `progress is logged while a call blocks the thread`() {
        let lines = Lines()
        let progress = ProgressReporter(every: .milliseconds(1)) { lines.add($0) }
        let response = progress.during("waiting") {
            while lines.all.count < 3 { usleep(1_000) }
            return 7
        }
        #expect(response == 7)
        let count = lines.all.count
        usleep(20_000)
        #expect(lines.all.count == count && lines.all.allSatisfy { $0.hasPrefix("waiting: ") })
    }
}

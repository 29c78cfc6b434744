// A worker process that runs seeds. It reports each seed before starting it, so that the parent can identify
// the seed that caused a crash.

import CLISupport
import Glibc
import Primitives
import Simulator

struct SimulateWorker {
    var trial: SimulateTrial
    var countsMarks: Bool

    /// One line of the worker's output.
    enum Line {
        case begins(seed: UInt64)
        case passed(seed: UInt64, TraceHash, Statistics)
        case failed(seed: UInt64, at: Instant, TraceHash, Statistics, invariant: String, details: String)
        case marks(CoverageTotals)

        var text: String {
            switch self {
            case .begins(let seed): "@begins \(hex(seed))"
            case .passed(let seed, let hash, let statistics):
                "@passed \(hex(seed)) \(hash) \(statistics.text)"
            case .failed(let seed, let at, let hash, let statistics, let invariant, let details):
                "@failed \(hex(seed)) \(at.nanoseconds) \(hash) \(statistics.text) \t\(invariant)\t"
                    + details.split(separator: "\n").joined(separator: " ")
            case .marks(let counts): "@marks \(counts.text)"
            }
        }

        /// Parses a line. Returns nil if it is not part of the protocol.
        init?(_ text: String) {
            guard text.hasPrefix("@") else { return nil }
            let tabs = text.split(separator: "\t", maxSplits: 2, omittingEmptySubsequences: false)
            if text.hasPrefix("@marks ") {
                guard let counts = CoverageTotals(text: String(text.dropFirst(7))) else { return nil }
                self = .marks(counts)
                return
            }
            let fields = tabs[0].split(separator: " ", maxSplits: tabs.count == 3 ? 4 : 3).map(String.init)
            guard fields.count >= 2, let seed = Seed(argument: fields[1])?.number else { return nil }
            switch fields[0] {
            case "@begins": self = .begins(seed: seed)
            case "@passed":
                guard fields.count == 4, let hash = TraceHash(fields[2]),
                    let statistics = Statistics(text: fields[3])
                else { return nil }
                self = .passed(seed: seed, hash, statistics)
            case "@failed":
                guard fields.count == 5, tabs.count == 3, let at = Int64(fields[2]),
                    let hash = TraceHash(fields[3]),
                    let statistics = Statistics(text: String(fields[4].dropLast(while: { $0 == " " })))
                else { return nil }
                self = .failed(
                    seed: seed, at: Instant(nanoseconds: at), hash, statistics,
                    invariant: String(tabs[1]), details: String(tabs[2]))
            default: return nil
            }
        }
    }

    func run(from first: UInt64, count: Int) {
        var marks = CoverageTotals()
        for number in 0..<UInt64(max(0, count)) {
            let seed = first &+ number
            emit(.begins(seed: seed))
            guard let plan = trial.plan(seed) else {
                let result = trial.runProcesses(seed)
                report(seed, result.violation, at: result.at, result.hash, result.statistics)
                continue
            }
            let checker = InvariantChecker(seed: seed, checks: true, counts: countsMarks)
            let outcome = Simulation(plan: plan, observers: [checker]).run()
            if countsMarks {
                marks.merge(checker.marks)
                if number % 64 == 63 {
                    emit(.marks(marks))
                    marks = CoverageTotals()
                }
            }
            report(seed, outcome.violation, at: outcome.at, outcome.hash, outcome.statistics)
        }
        if countsMarks { emit(.marks(marks)) }
    }

    private func report(
        _ seed: UInt64, _ violation: Violation?, at: Instant, _ hash: TraceHash, _ statistics: Statistics
    ) {
        guard let violation else { return emit(.passed(seed: seed, hash, statistics)) }
        emit(
            .failed(
                seed: seed, at: at, hash, statistics, invariant: violation.invariant,
                details: violation.details))
    }

    /// Writes a whole line, waiting if the non-blocking pipe is full.
    private func emit(_ line: Line) {
        let bytes = Array((line.text + "\n").utf8)
        bytes.withUnsafeBytes { buffer in
            var done = 0
            while done < buffer.count {
                let written = write(STDOUT_FILENO, buffer.baseAddress.map { $0 + done }, buffer.count - done)
                if written > 0 {
                    done += written
                } else if errno == EAGAIN {
                    var pollDescriptor = pollfd(fd: STDOUT_FILENO, events: Int16(POLLOUT), revents: 0)
                    poll(&pollDescriptor, 1, 1000)
                } else if errno != EINTR {
                    exit(ExitStatus.failure.rawValue)
                }
            }
        }
    }
}

extension BidirectionalCollection {
    /// Drops the trailing elements that satisfy the predicate.
    fileprivate func dropLast(while isDropped: (Element) -> Bool) -> SubSequence {
        var end = endIndex
        while end > startIndex, isDropped(self[index(before: end)]) { end = index(before: end) }
        return self[..<end]
    }
}

// Progress reporting for long operations, on a terminal or in a log.

import Glibc
import Platform
package import Primitives
import Synchronization

/// Reports the progress of an operation once it has run for a while. Does nothing without a terminal or a
/// log.
package struct ProgressReporter: Sendable {
    private let interval: Instant.TimeAmount
    private let write: (@Sendable (String) -> Void)?
    private var next: Instant
    /// The time from which the rate is measured.
    private var start = Clock.now()

    /// Reports in a status line on standard error, which is updated a few times per second.
    package init() {
        interval = .milliseconds(250)
        next = start + .milliseconds(500)
        write = StatusLine.isSupported(.process) ? StatusLine.show : nil
    }

    /// Reports in a log, with one line per `interval`.
    package init(every interval: Instant.TimeAmount, log: @escaping @Sendable (String) -> Void) {
        self.interval = interval
        next = start + interval
        write = log
    }

    /// Whether the next update is due.
    package var isDue: Bool { write != nil && Clock.now() >= next }

    /// Reports the amount done and the remaining time, if known. Without a `unit` the amount is in bytes. The
    /// rate is measured from the last call in which `done` was 0.
    package mutating func show(
        _ label: String, _ done: Int, of total: Int? = nil, _ unit: String? = nil, until end: Instant? = nil
    ) {
        guard write != nil else { return }
        let now = Clock.now()
        if done == 0 { start = now }
        report(at: now) { elapsed in
            Self.format(label, done, of: total, unit, after: elapsed, remaining: end.map { $0 - now })
        }
    }

    private mutating func report(at now: Instant, _ makeText: (_ elapsed: Instant.TimeAmount) -> String) {
        guard let write, now >= next else { return }
        next = now + interval
        write(makeText(now - start))
    }

    /// Clears the status line. Writing a message also clears it.
    package func finish() { StatusLine.clear() }

    /// Runs a blocking call while another thread reports the elapsed time.
    package func during<Value, Failure: Error>(
        _ label: String, of total: Instant.TimeAmount? = nil, _ body: () throws(Failure) -> Value
    ) throws(Failure) -> Value {
        guard write != nil, let completion = try? Completion() else { return try body() }
        var progress = self
        progress.start = Clock.now()
        let thread = try? startThread(named: "progress", owning: progress) { progress in
            var progress = progress
            while !completion.isDone.load(ordering: .acquiring) {
                completion.event.wait(until: progress.next)
                progress.report(at: Clock.now()) { Self.format(label, for: $0, of: total) }
            }
        }
        let result = Result { () throws(Failure) in try body() }
        completion.isDone.store(true, ordering: .releasing)
        completion.event.signal()
        thread?.join()
        return try result.get()
    }

    /// Tells the progress reporting thread that the blocking call has returned.
    private final class Completion: Sendable {
        let event: EventFD
        let isDone = Atomic(false)

        init() throws(SystemError) { event = try EventFD() }
    }
}

// MARK: - Formatting

extension ProgressReporter {
    /// Formats a progress line, such as `exported 120,000 of 400,000 keys, 24,000/s, 12s left`.
    static func format(
        _ label: String, _ done: Int, of total: Int?, _ unit: String?, after elapsed: Instant.TimeAmount,
        remaining: Instant.TimeAmount?
    ) -> String {
        let formatted = unit == nil ? size : grouped
        var text = "\(label) \(formatted(done))"
        // Omit a total that has been exceeded, which happens if other clients write during the operation.
        let total = total.flatMap { $0 >= done ? $0 : nil }
        if let total { text += " of \(formatted(total))" }
        if let unit { text += " \(unit)" }
        var remaining = remaining.map { Double($0.nanoseconds) / 1e9 }
        if done > 0, elapsed > .zero {
            let rate = Double(done) * 1e9 / Double(elapsed.nanoseconds)
            text += ", \(formatted(Int(rate.rounded())))/s"
            if let total { remaining = Double(total - done) / rate }
        }
        if let remaining, remaining > 0 { text += ", \(formatDuration(remaining.rounded(.up) * 1_000)) left" }
        return text
    }

    /// Formats the elapsed time, such as `measuring: 3s of 5s`.
    static func format(_ label: String, for elapsed: Instant.TimeAmount, of total: Instant.TimeAmount?)
        -> String
    {
        func seconds(_ span: Instant.TimeAmount) -> String {
            formatDuration((Double(span.milliseconds) / 1_000).rounded() * 1_000)
        }
        return "\(label): \(seconds(elapsed))" + (total.map { " of \(seconds($0))" } ?? "")
    }

    /// Formats a number with thousands separators, such as `1,234,567`.
    package static func grouped(_ number: Int) -> String {
        let digits = String(number)
        var text = ""
        for (index, digit) in digits.enumerated() {
            if index > 0, (digits.count - index) % 3 == 0 { text += "," }
            text.append(digit)
        }
        return text
    }

    /// Formats bytes in the largest unit that fits, as in `9.8 MiB`.
    package static func size(_ bytes: Int) -> String {
        var (number, unit) = (Double(bytes), 0)
        while number >= 1_024, unit < 4 { (number, unit) = (number / 1_024, unit + 1) }
        let hasTenths = unit > 0 && number < 9.95
        let formatted = hasTenths ? "\((number * 10).rounded() / 10)" : "\(Int(number.rounded()))"
        return "\(formatted) \(["B", "KiB", "MiB", "GiB", "TiB"][unit])"
    }
}

// MARK: - Status line

/// A progress line on standard error that is redrawn in place. It is erased by overwriting it with spaces, so
/// no terminal escape codes are needed.
enum StatusLine {
    private static let blanks: StaticString =
        "                                                                                "

    // The length of the displayed line. It needs no lock: the progress thread draws only while the calling
    // thread is blocked, and the signal handler uses it only just before the process exits.
    nonisolated(unsafe) private static var length = 0

    /// Whether standard error is a terminal that supports carriage returns.
    static func isSupported(_ environment: Environment) -> Bool {
        isatty(STDERR_FILENO) == 1 && environment["TERM"].map { $0 != "dumb" } ?? false
    }

    /// Overwrites the status line.
    @Sendable static func show(_ text: String) {
        guard isForeground else { return }
        if length == 0 { clearWhenInterrupted() }
        let line = truncate(text, columns: columns)
        let rest = String(repeating: " ", count: max(0, min(length, columns - 1) - line.utf8.count))
        length = line.utf8.count
        let bytes = Array("\r\(line)\(rest)".utf8)
        _ = Glibc.write(STDERR_FILENO, bytes, bytes.count)
    }

    /// Clears the status line. Safe to call from a signal handler.
    static func clear() {
        guard length > 0, isForeground else { return }
        _ = Glibc.write(STDERR_FILENO, "\r", 1)
        _ = Glibc.write(STDERR_FILENO, blanks.utf8Start, min(length, columns - 1))
        _ = Glibc.write(STDERR_FILENO, "\r", 1)
        length = 0
    }

    /// Clears the status line before other output is written to the terminal.
    static func clearBeforeWriting(for descriptor: Int32) {
        if length > 0, isatty(descriptor) == 1 { clear() }
    }

    /// Truncates the text so that it does not wrap.
    static func truncate(_ text: String, columns: Int) -> String {
        String(text.prefix(min(columns - 1, blanks.utf8CodeUnitCount)))
    }

    private static var columns: Int {
        // Use a tuple with the layout of C's `winsize`, because Swift may attribute that struct to a C module
        // other than Glibc.
        var size: (rows: UInt16, columns: UInt16, width: UInt16, height: UInt16) = (0, 0, 0, 0)
        let isKnown = withUnsafeMutablePointer(to: &size) { ioctl(STDERR_FILENO, UInt(TIOCGWINSZ), $0) == 0 }
        return isKnown && size.columns > 0 ? Int(size.columns) : 80
    }

    /// Whether this process is in the terminal's foreground process group.
    private static var isForeground: Bool {
        let group = tcgetpgrp(STDERR_FILENO)
        return group < 0 || group == getpgrp()
    }

    /// Makes Ctrl-C clear the line before it terminates the program.
    private static func clearWhenInterrupted() {
        let before = signal(SIGINT) { number in
            StatusLine.clear()
            signal(number, SIG_DFL)
            raise(number)
        }
        // The parent process may have ignored SIGINT, or the command may handle it.
        if before != nil { signal(SIGINT, before) }
    }
}

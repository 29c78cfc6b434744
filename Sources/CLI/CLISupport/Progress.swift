// How far long work is, told while it goes on: to whoever waits for it at a terminal, or in a log.

import Glibc
import Platform
package import Primitives
import Synchronization

/// Tells how far a command's work is, as soon as that takes long. If nobody waits at a terminal, it does
/// nothing.
package struct Progress: Sendable {
    private let interval: Instant.Span
    private let write: (@Sendable (String) -> Void)?
    private var next: Instant
    /// From when on the rate counts.
    private var start = Clock.now()

    /// In one line on standard error, which is written anew a few times a second.
    package init() {
        interval = .milliseconds(250)
        next = start + .milliseconds(500)
        write = StatusLine.isWatched(.process) ? StatusLine.show : nil
    }

    /// In a log, with a line now and then.
    package init(every interval: Instant.Span, log: @escaping @Sendable (String) -> Void) {
        self.interval = interval
        next = start + interval
        write = log
    }

    /// Whether it is time to tell something.
    package var isDue: Bool { write != nil && Clock.now() >= next }

    /// Tells how much is done, in bytes if there is no unit, and for how long it goes on, as far as that is
    /// known. The rate counts from when nothing was done.
    package mutating func show(
        _ work: String, _ done: Int, of total: Int? = nil, _ unit: String? = nil, until end: Instant? = nil
    ) {
        guard write != nil else { return }
        let now = Clock.now()
        if done == 0 { start = now }
        tell(at: now) { elapsed in
            Self.words(work, done, of: total, unit, after: elapsed, left: end.map { $0 - now })
        }
    }

    private mutating func tell(at now: Instant, _ words: (_ elapsed: Instant.Span) -> String) {
        guard let write, now >= next else { return }
        next = now + interval
        write(words(now - start))
    }

    /// Takes the line away. A message that the program writes does so by itself.
    package func end() { StatusLine.clear() }

    /// Makes a call that keeps this thread, and tells for how long it has, from another one.
    package func during<Value, Failure: Error>(
        _ work: String, of total: Instant.Span? = nil, _ call: () throws(Failure) -> Value
    ) throws(Failure) -> Value {
        guard write != nil, let end = try? End() else { return try call() }
        var progress = self
        progress.start = Clock.now()
        let thread = try? startThread(named: "progress", owning: progress) { progress in
            var progress = progress
            while !end.hasCome.load(ordering: .acquiring) {
                end.bell.wait(until: progress.next)
                progress.tell(at: Clock.now()) { Self.words(work, for: $0, of: total) }
            }
        }
        let result = Result { () throws(Failure) in try call() }
        end.hasCome.store(true, ordering: .releasing)
        end.bell.ring()
        thread?.join()
        return try result.get()
    }

    /// The end of a call, for which a thread waits.
    private final class End: Sendable {
        let bell: Bell
        let hasCome = Atomic(false)

        init() throws(SystemError) { bell = try Bell() }
    }
}

// MARK: - Words

extension Progress {
    /// As in `exported 120,000 of 400,000 keys, 24,000/s, 12s left`.
    static func words(
        _ work: String, _ done: Int, of total: Int?, _ unit: String?, after elapsed: Instant.Span,
        left: Instant.Span?
    ) -> String {
        let figure = unit == nil ? size : grouped
        var text = "\(work) \(figure(done))"
        // Whoever writes meanwhile may add to what there is to do.
        let total = total.flatMap { $0 >= done ? $0 : nil }
        if let total { text += " of \(figure(total))" }
        if let unit { text += " \(unit)" }
        var left = left.map { Double($0.nanoseconds) / 1e9 }
        if done > 0, elapsed > .zero {
            let rate = Double(done) * 1e9 / Double(elapsed.nanoseconds)
            text += ", \(figure(Int(rate.rounded())))/s"
            if let total { left = Double(total - done) / rate }
        }
        if let left, left > 0 { text += ", \(readable(left.rounded(.up) * 1_000)) left" }
        return text
    }

    /// As in `measuring: 3s of 5s`.
    static func words(_ work: String, for elapsed: Instant.Span, of total: Instant.Span?) -> String {
        func seconds(_ span: Instant.Span) -> String {
            readable((Double(span.milliseconds) / 1_000).rounded() * 1_000)
        }
        return "\(work): \(seconds(elapsed))" + (total.map { " of \(seconds($0))" } ?? "")
    }

    /// As in `1,234,567`.
    private static func grouped(_ number: Int) -> String {
        let digits = String(number)
        var text = ""
        for (place, digit) in digits.enumerated() {
            if place > 0, (digits.count - place) % 3 == 0 { text += "," }
            text.append(digit)
        }
        return text
    }

    /// Bytes in a unit of which there is one, as in `9.8 MiB`.
    private static func size(_ bytes: Int) -> String {
        var (number, unit) = (Double(bytes), 0)
        while number >= 1_024, unit < 4 { (number, unit) = (number / 1_024, unit + 1) }
        let hasTenths = unit > 0 && number < 9.95
        let figure = hasTenths ? "\((number * 10).rounded() / 10)" : "\(Int(number.rounded()))"
        return "\(figure) \(["B", "KiB", "MiB", "GiB", "TiB"][unit])"
    }
}

// MARK: - The terminal's line

/// The last line of the terminal that standard error is. Blanks take away what was there, so that it needs no
/// escape codes.
enum StatusLine {
    private static let blanks: StaticString =
        "                                                                                "

    // Used by one thread at a time: another one shows the line only while the first waits for a call. The
    // handler of a signal uses it too, and then the process ends.
    nonisolated(unsafe) private static var length = 0

    /// Whether somebody can see it, on a terminal that can go back to the beginning of a line.
    static func isWatched(_ environment: Environment) -> Bool {
        isatty(STDERR_FILENO) == 1 && environment["TERM"].map { $0 != "dumb" } ?? false
    }

    /// Writes a line over the one before.
    @Sendable static func show(_ text: String) {
        guard isOurs else { return }
        if length == 0 { clearWhenInterrupted() }
        let line = fit(text, columns: columns)
        let rest = String(repeating: " ", count: max(0, min(length, columns - 1) - line.utf8.count))
        length = line.utf8.count
        let bytes = Array("\r\(line)\(rest)".utf8)
        _ = Glibc.write(STDERR_FILENO, bytes, bytes.count)
    }

    /// Takes the line away. The handler of a signal may do so, too.
    static func clear() {
        guard length > 0, isOurs else { return }
        _ = Glibc.write(STDERR_FILENO, "\r", 1)
        _ = Glibc.write(STDERR_FILENO, blanks.utf8Start, min(length, columns - 1))
        _ = Glibc.write(STDERR_FILENO, "\r", 1)
        length = 0
    }

    /// Takes the line away before something else is written to the terminal.
    static func makeRoom(for descriptor: Int32) {
        if length > 0, isatty(descriptor) == 1 { clear() }
    }

    /// What of a text fits without that the terminal begins another line.
    static func fit(_ text: String, columns: Int) -> String {
        String(text.prefix(min(columns - 1, blanks.utf8CodeUnitCount)))
    }

    private static var columns: Int {
        // The fields of `winsize`, a type that Swift may attribute to another C module than Glibc.
        var size: (rows: UInt16, columns: UInt16, width: UInt16, height: UInt16) = (0, 0, 0, 0)
        let isKnown = withUnsafeMutablePointer(to: &size) { ioctl(STDERR_FILENO, UInt(TIOCGWINSZ), $0) == 0 }
        return isKnown && size.columns > 0 ? Int(size.columns) : 80
    }

    /// Whether the terminal is not another program's, since this one runs in the background.
    private static var isOurs: Bool {
        let group = tcgetpgrp(STDERR_FILENO)
        return group < 0 || group == getpgrp()
    }

    /// Ctrl-C ends the program as ever, and leaves a clean line.
    private static func clearWhenInterrupted() {
        let before = signal(SIGINT) { number in
            StatusLine.clear()
            signal(number, SIG_DFL)
            raise(number)
        }
        // A pointer that is none, and only its number tells: who started this wants it to go on.
        if unsafeBitCast(before, to: Int.self) == 1 { signal(SIGINT, SIG_IGN) }
    }
}

// Log lines leave through one write each and never make a node wait: a thread of their own writes them, and
// if nobody reads the other end, lines are dropped and counted instead.

import Glibc
public import Logging
public import Platform
public import Primitives
import Synchronization

/// Where log lines go: a descriptor, and a count of the lines that it did not take.
///
/// The descriptor may block, as a pipe or a terminal that nobody reads does, and may be shared with other
/// processes, so that it can't be told not to: only the sink's own thread waits for it.
public final class LogSink: Sendable {
    /// What the sink and its thread share.
    fileprivate final class Queue: Sendable {
        let lines: Mailbox<[UInt8]?>
        let lost = Atomic<Int>(0)
        /// Lines that were taken and not written yet.
        let pending = Atomic<Int>(0)

        init(capacity: Int) throws(SystemError) { lines = try Mailbox(capacity: capacity) }
    }

    private let queue: Queue

    /// Writes to `descriptor`, which stays the caller's; standard error by default. No more than `capacity`
    /// lines wait to be written, and as many that the thread has taken already.
    public init(descriptor: Int32 = 2, capacity: Int = 4096) throws(SystemError) {
        queue = try Queue(capacity: capacity)
        _ = try startThread(named: "log", owning: LogWriter(descriptor: descriptor, queue: queue)) {
            $0.run()
        }
    }

    deinit { _ = queue.lines.post(nil) }

    /// How many lines were not taken since the last one that was.
    public var dropped: Int { queue.lost.load(ordering: .relaxed) }

    /// Has the line written with a line feed, or drops it if too many wait.
    func write(_ line: String) {
        var bytes = Array(line.utf8)
        bytes.append(10)
        queue.pending.add(1, ordering: .relaxed)
        if queue.lines.post(bytes) {
            queue.lost.store(0, ordering: .relaxed)
        } else {
            queue.pending.subtract(1, ordering: .relaxed)
            queue.lost.add(1, ordering: .relaxed)
        }
        if isPlanted(.logLinesBlock) { _ = flush(within: .seconds(3_600)) }
    }

    /// Waits until all lines are written, but no longer than `patience`; whether they are.
    public func flush(within patience: Instant.Span) -> Bool {
        let end = Clock.now() + patience
        while queue.pending.load(ordering: .acquiring) > 0 {
            guard Clock.now() < end else { return false }
            usleep(500)
        }
        return true
    }
}

/// The thread that waits for the descriptor.
private struct LogWriter: ~Copyable {
    let descriptor: Int32
    let queue: LogSink.Queue

    consuming func run() {
        var batch: [[UInt8]?] = []
        while true {
            queue.lines.wait(until: .never, into: &batch)
            for line in batch {
                guard let line else { return }
                write(line)
                queue.pending.subtract(1, ordering: .releasing)
            }
            batch.removeAll(keepingCapacity: true)
        }
    }

    /// Writes a line with one call where the descriptor takes it, so that lines of processes don't mix. One
    /// that is broken takes nothing.
    private func write(_ line: [UInt8]) {
        var rest = line[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
            if count >= 0 {
                rest = rest.dropFirst(count)
            } else if errno == EAGAIN {
                var wanted = pollfd(fd: descriptor, events: Int16(POLLOUT), revents: 0)
                poll(&wanted, 1, -1)
            } else if errno != EINTR {
                return
            }
        }
    }
}

/// Hands swift-log's events to a ``LogSink`` as lines that begin with time, level and node.
public struct LineLogHandler: LogHandler {
    /// The least level that is written.
    public var logLevel: Logger.Level
    /// Added to every line's own metadata, which win.
    public var metadata: Logger.Metadata = [:]
    /// Asked for metadata at each line.
    public var metadataProvider: Logger.MetadataProvider?

    private let node: String
    private let format: LogFormat
    private let sink: LogSink

    /// Writes lines of `node` (may be empty: no node) to `sink`.
    public init(node: String, format: LogFormat, level: Logger.Level, sink: LogSink) {
        self.node = node
        self.format = format
        self.logLevel = level
        self.sink = sink
    }

    /// One value of the metadata that every line carries.
    public subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    /// Writes the event.
    public func log(event: LogEvent) {
        var all = metadata
        if let provided = metadataProvider?.get() { all.merge(provided) { _, new in new } }
        if let own = event.metadata { all.merge(own) { _, new in new } }
        if let error = event.error { all["error"] = .string("\(error)") }
        let dropped = sink.dropped
        if dropped > 0 { all["dropped_lines"] = .string("\(dropped)") }
        sink.write(
            format.line(
                time: Clock.wallTime(), level: event.level, node: node, message: event.message.description,
                metadata: all))
    }
}

/// Makes every `Logger` of this process write lines of `node` to standard error. Call it once, early, and
/// flush the sink before the process ends.
public func startLogging(
    node: String, format: LogFormat, level: Logger.Level
) throws(SystemError) -> LogSink {
    let sink = try LogSink()
    LoggingSystem.bootstrap { _ in LineLogHandler(node: node, format: format, level: level, sink: sink) }
    return sink
}

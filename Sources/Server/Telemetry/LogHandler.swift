// Logging never blocks a node. A dedicated thread writes each line with one system call. If the output blocks
// (e.g. an unread pipe), lines are dropped and counted.

import Glibc
public import Logging
public import Platform
public import Primitives
import Synchronization

/// Writes log lines to a descriptor, and counts those that had to be dropped.
///
/// Writes happen on a dedicated thread, because the descriptor may block (e.g. a pipe that is not being
/// read). The descriptor can't be made non-blocking, because other processes may share it.
public final class LogSink: Sendable {
    /// The state that the sink shares with its thread.
    fileprivate final class Queue: Sendable {
        let lines: Mailbox<[UInt8]?>
        let lost = Atomic<Int>(0)
        /// The number of lines that are queued but not yet written.
        let pending = Atomic<Int>(0)

        init(capacity: Int) throws(SystemError) { lines = try Mailbox(capacity: capacity) }
    }

    private let queue: Queue

    /// Creates a sink for `descriptor`, which is standard error by default and remains owned by the caller.
    /// At most `capacity` lines are queued, plus as many that the thread is already writing.
    public init(descriptor: Int32 = 2, capacity: Int = 4096) throws(SystemError) {
        queue = try Queue(capacity: capacity)
        _ = try startThread(named: "log", owning: LogWriter(descriptor: descriptor, queue: queue)) {
            $0.run()
        }
    }

    deinit { _ = queue.lines.post(nil) }

    /// The number of log lines dropped since a line was last queued successfully.
    public var dropped: Int { queue.lost.load(ordering: .relaxed) }

    /// Queues the line with a line feed, or drops it if the queue is full.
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

    /// Waits up to `timeout` for all lines to be written, and returns whether they were.
    public func flush(within timeout: Instant.TimeAmount) -> Bool {
        let end = Clock.now() + timeout
        while queue.pending.load(ordering: .acquiring) > 0 {
            guard Clock.now() < end else { return false }
            usleep(500)
        }
        return true
    }
}

/// The thread that writes to the descriptor.
private struct LogWriter: ~Copyable {
    let descriptor: Int32
    let queue: LogSink.Queue

    consuming func run() {
        var batch: [[UInt8]?] = []
        while true {
            queue.lines.wait(until: .never, into: &batch)
            for line in batch {
                guard let line else { return }
                try? SharedOutput.write(line, to: descriptor)
                queue.pending.subtract(1, ordering: .releasing)
            }
            batch.removeAll(keepingCapacity: true)
        }
    }
}

/// A swift-log handler that writes events to a ``LogSink``, as lines that start with the time, level and
/// node.
public struct LineLogHandler: LogHandler {
    /// The minimum level that is written.
    public var logLevel: Logger.Level
    /// Metadata that is added to every line. A line's own metadata takes precedence.
    public var metadata: Logger.Metadata = [:]
    /// Provides additional metadata for each line.
    public var metadataProvider: Logger.MetadataProvider?

    private let node: String
    private let format: LogFormat
    private let sink: LogSink

    /// Creates a handler that writes to `sink`. `node` may be empty.
    public init(node: String, format: LogFormat, level: Logger.Level, sink: LogSink) {
        self.node = node
        self.format = format
        self.logLevel = level
        self.sink = sink
    }

    /// Accesses the metadata that is added to every line.
    public subscript(metadataKey key: String) -> Logger.Metadata.Value? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    /// Writes the event.
    public func log(event: LogEvent) {
        var all = metadata
        if let provided = metadataProvider?.get() { all.merge(provided) { _, new in new } }
        if let eventMetadata = event.metadata { all.merge(eventMetadata) { _, new in new } }
        if let error = event.error { all["error"] = .string("\(error)") }
        let dropped = sink.dropped
        if dropped > 0 { all["dropped_lines"] = .string("\(dropped)") }
        sink.write(
            format.line(
                time: Clock.wallTime(), level: event.level, node: node, message: event.message.description,
                metadata: all))
    }
}

/// Makes every `Logger` in this process write to standard error, labelled with `node`. Call it once at
/// startup, and flush the sink before the process exits.
public func startLogging(
    node: String, format: LogFormat, level: Logger.Level
) throws(SystemError) -> LogSink {
    let sink = try LogSink()
    LoggingSystem.bootstrap { _ in LineLogHandler(node: node, format: format, level: level, sink: sink) }
    return sink
}

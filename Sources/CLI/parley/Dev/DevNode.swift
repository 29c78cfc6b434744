import CLISupport
import Glibc
import Platform
import Primitives

/// One node of `parley dev`: its process, if running, and its log.
struct DevNode {
    let plan: DevPlan.Member
    private(set) var child: ChildProcess?
    /// When to restart the node; nil if no restart is scheduled.
    var restartAt: Instant?
    /// The last output line that was not a log record; usually the reason why the node could not start.
    private(set) var lastPlainLine: String?

    private let log: LogFile
    private var splitter = LineSplitter()
    private var outputEnded = false

    init(_ plan: DevPlan.Member, logTo path: String) throws(SystemError) {
        self.plan = plan
        log = try LogFile(path)
    }

    /// Whether the process is running, or has exited and is not yet reaped.
    var isAlive: Bool { child != nil }

    /// Whether the process has closed its output, and so is about to exit.
    var isExiting: Bool { child != nil && outputEnded }

    mutating func started(_ child: ChildProcess) {
        self.child = child
        lastPlainLine = nil
        outputEnded = false
    }

    mutating func ended() { child = nil }

    /// Returns the new output lines and whether the output has ended. The lines are also written to the log
    /// file.
    mutating func readLines() -> (lines: [LogLine], ended: Bool) {
        guard let child, !outputEnded else { return ([], outputEnded) }
        var chunk = [UInt8](repeating: 0, count: 16384)
        var lines: [[UInt8]] = []
        while true {
            let count = Glibc.read(child.output.number, &chunk, chunk.count)
            if count < 0 && errno == EINTR { continue }
            if count < 0 && errno == EAGAIN { break }
            if count <= 0 {
                outputEnded = true
                let rest = splitter.finish()
                if !rest.isEmpty { lines.append(rest) }
                break
            }
            log.append(chunk[..<count])
            lines += splitter.add(chunk[..<count])
        }
        let parsed = lines.map { LogLine($0) }
        if let plain = parsed.last(where: { $0.level == nil }) { lastPlainLine = plain.message }
        return (parsed, outputEnded)
    }
}

/// An append-only log file. It is truncated when opened if it exceeds 16 MiB.
private final class LogFile {
    private static let limit: Int64 = 16 << 20
    private let file: Descriptor
    private var end: Int64

    init(_ path: String) throws(SystemError) {
        file = try Files.open(path, .createOrUpdate)
        end = try file.size()
        if end > LogFile.limit {
            try file.resize(to: 0)
            end = 0
        }
    }

    /// Appends bytes, ignoring errors: the nodes report a full disk themselves.
    func append(_ bytes: ArraySlice<UInt8>) {
        guard (try? file.write(Array(bytes), at: end)) != nil else { return }
        end += Int64(bytes.count)
    }
}

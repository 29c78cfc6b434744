import CLISupport
import Glibc
import Platform
import Primitives

/// A child process of this program, and its output lines.
final class SimulateChild {
    let process: ChildProcess
    private var splitter = LineSplitter()
    private(set) var hasEnded = false

    init(_ arguments: [String]) throws(SystemError) {
        process = try ChildProcess(arguments: ["simulate"] + arguments)
    }

    /// Returns the lines written since the last call.
    func readLines() -> [String] {
        guard !hasEnded else { return [] }
        var chunk = [UInt8](repeating: 0, count: 65_536)
        var lines: [[UInt8]] = []
        while true {
            let count = Glibc.read(process.output.number, &chunk, chunk.count)
            if count < 0 && errno == EINTR { continue }
            if count < 0 && errno == EAGAIN { break }
            if count <= 0 {
                hasEnded = true
                let rest = splitter.finish()
                if !rest.isEmpty { lines.append(rest) }
                break
            }
            lines += splitter.add(chunk[..<count])
        }
        return lines.map { String(decoding: $0, as: UTF8.self) }
    }

    /// Waits for the process to exit, passing each line to `body`.
    func finish(_ body: (String) -> Void) -> TerminationStatus {
        while !hasEnded {
            var pollDescriptor = pollfd(fd: process.output.number, events: Int16(POLLIN), revents: 0)
            poll(&pollDescriptor, 1, 1000)
            for line in readLines() { body(line) }
        }
        return waitForEnd()
    }

    /// Waits for the process to exit, which follows immediately after its output ends.
    func waitForEnd() -> TerminationStatus {
        while true {
            if let ending = process.reap() { return ending }
            usleep(1000)
        }
    }
}

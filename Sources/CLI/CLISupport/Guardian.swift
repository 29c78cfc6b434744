// A command that runs under a lock or lease must stop when this program is killed, but a killed program can't
// clean up. A helper process does that instead. It detects the death when the kernel closes a pipe.

package import Glibc
package import Platform
import Primitives
import Synchronization

/// A helper process that terminates this program's child commands if this program dies.
package final class Guardian: Sendable {
    /// The hidden subcommand that starts this executable as the reaper.
    package static let word = "guardian"

    /// A message to the reaper: a command is about to start (process 0), has this process ID, or has exited
    /// (-1).
    private struct News {
        static let size = 8
        var number: Int32
        var process: Int32

        var bytes: [UInt8] { withUnsafeBytes(of: (number, process)) { Array($0) } }
    }

    private let process: pid_t
    private let lifeline: Descriptor
    private let mark: String
    private let count = Mutex<Int32>(0)
    /// The pipe on which the reaper reports that it is ready; -1 once it has.
    private let readiness: Mutex<Int32>

    /// Starts the reaper without waiting until it is ready, so calling this early shortens the first
    /// command's wait. Call it before other threads start processes.
    package init() throws(SystemError) {
        mark = hexadecimal(UInt64.random(in: .min ... .max), digits: 16)
        let pipe = try Pipe.make()
        let answers = try Pipe.make()
        let (end, output) = (pipe.reading.number, answers.writing.number)
        process = try Spawn.start(
            "/proc/self/exe", [Self.word, Self.word, mark], environment: Spawn.inheritedEnvironment()
        ) { actions in
            posix_spawn_file_actions_adddup2(&actions, end, STDIN_FILENO)
            posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO)
            // A reader of this program's standard error must not have to wait for the reaper to exit.
            posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, "/dev/null", O_WRONLY, 0)
        }
        readiness = Mutex(answers.keepReading())
        lifeline = Descriptor(owning: pipe.keepWriting())
    }

    deinit {
        // No command is running any more.
        kill(process, SIGKILL)
        waitpid(process, nil, 0)
    }

    /// Returns an ID for a command that is about to start, and the marker for its environment. Waits until
    /// the reaper is ready, so that no command runs without it.
    package func expect() throws(SystemError) -> (number: Int32, mark: String) {
        try readiness.withLock { end throws(SystemError) in
            guard end >= 0 else { return }
            let answers = end
            var byte: UInt8 = 0
            let count = try attempt("read") { read(answers, &byte, 1) }
            guard count == 1 else { throw SystemError(code: ECHILD, call: Self.word) }
            close(answers)
            end = -1
        }
        let number = count.withLock { count in
            count += 1
            return count
        }
        tell(News(number: number, process: 0))
        return (number, Self.mark(mark, number))
    }

    /// Reports a command's process ID.
    package func began(_ number: Int32, _ process: pid_t) { tell(News(number: number, process: process)) }

    /// Reports that a command has exited. Its background processes are left running.
    package func ended(_ number: Int32) { tell(News(number: number, process: -1)) }

    private func tell(_ news: News) { try? Terminal.writeAll(news.bytes, to: lifeline.number) }

    private static func mark(_ guardian: String, _ number: Int32) -> String { "\(guardian).\(number);" }

    // MARK: In the reaper process

    /// Waits until the parent program exits, then terminates its commands that are still running.
    package static func stand(by mark: String) {
        for number in [SIGTERM, SIGINT, SIGHUP, SIGQUIT] { signal(number, SIG_IGN) }
        // Change the process name, so that the reaper survives a `killall parley`.
        if let name = try? Files.open("/proc/self/comm", .update) {
            try? Terminal.writeAll(Array(Self.word.utf8), to: name.number)
        }
        Terminal.write([1])
        var running: [Int32: pid_t] = [:]
        var input: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 4_096)
        while let count = try? attempt("read", { read(STDIN_FILENO, &chunk, chunk.count) }), count > 0 {
            input += chunk[..<count]
            while input.count >= News.size {
                let news = input.withUnsafeBytes { $0.loadUnaligned(as: (Int32, Int32).self) }
                running[news.0] = news.1 < 0 ? nil : news.1
                input.removeFirst(News.size)
            }
        }
        guard !running.isEmpty else { return }
        var tree = ProcessTree(running.map { ($0.value, Self.mark(mark, $0.key)) })
        tree.end()
    }
}

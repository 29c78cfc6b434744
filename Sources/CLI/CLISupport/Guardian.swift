// What a program started for as long as it holds something must end when the program is killed, which leaves
// it no time to see to that. So a second process stands by, and learns of its death as the kernel closes a
// pipe.

package import Glibc
package import Platform
import Primitives
import Synchronization

/// Ends the commands of this program if it dies.
package final class Guardian: Sendable {
    /// The word on the command line by which this program is started as a guardian.
    package static let word = "guardian"

    /// What it is told: a command is about to start (process 0), has this process, or has ended (-1).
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
    /// Where it says that it stands by; -1 once it has.
    private let readiness: Mutex<Int32>

    /// Starts it, and does not wait until it stands by: the sooner this is done, the less the first command
    /// waits. Where several threads start processes, this comes before them.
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
            // Whoever reads what this program says must not wait for the guardian.
            posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, "/dev/null", O_WRONLY, 0)
        }
        readiness = Mutex(answers.keepReading())
        lifeline = Descriptor(owning: pipe.keepWriting())
    }

    deinit {
        // Nothing runs any more.
        kill(process, SIGKILL)
        waitpid(process, nil, 0)
    }

    /// A number for a command that is about to start, and the mark that its environment is to have. Waits
    /// until the guardian stands by: no command runs without it.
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

    /// The command with this number has a process.
    package func began(_ number: Int32, _ process: pid_t) { tell(News(number: number, process: process)) }

    /// The command with this number has ended. What it left is left alone.
    package func ended(_ number: Int32) { tell(News(number: number, process: -1)) }

    private func tell(_ news: News) { try? Terminal.writeAll(news.bytes, to: lifeline.number) }

    private static func mark(_ guardian: String, _ number: Int32) -> String { "\(guardian).\(number);" }

    // MARK: In the other process

    /// Waits for the program with this mark to end, and ends those commands that still run then.
    package static func stand(by mark: String) {
        for number in [SIGTERM, SIGINT, SIGHUP, SIGQUIT] { signal(number, SIG_IGN) }
        // So that it survives who kills all programs of this one's name.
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

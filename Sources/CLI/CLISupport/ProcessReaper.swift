// A command that runs under a lock or lease must stop when this program is killed, but a killed program can't
// clean up. A helper process stops the command instead. The helper detects this program's death when the
// kernel closes the pipe between them.

package import Glibc
package import Platform
import Primitives
import Synchronization

/// A helper process that terminates this program's child commands if this program dies.
package final class ProcessReaper: Sendable {
    /// The hidden subcommand that starts this executable as the reaper.
    package static let commandName = "guardian"

    /// A message to the reaper about one command. `process` is 0 if the command is about to start, its
    /// process ID once it has started, and -1 after it has exited.
    private struct Message {
        static let size = 8
        var number: Int32
        var process: Int32

        var bytes: [UInt8] { withUnsafeBytes(of: (number, process)) { Array($0) } }
    }

    private let process: pid_t
    private let pipeToReaper: Descriptor
    private let marker: String
    private let count = Mutex<Int32>(0)
    /// The pipe on which the reaper reports that it is ready; -1 after that report has been read.
    private let readiness: Mutex<Int32>

    /// Starts the reaper without waiting until it is ready. Call this early, so that the first command waits
    /// less for the reaper, and before other threads start processes.
    package init() throws(SystemError) {
        marker = hexadecimal(UInt64.random(in: .min ... .max), digits: 16)
        let pipe = try Pipe.make()
        let readyPipe = try Pipe.make()
        let (end, output) = (pipe.readEnd.number, readyPipe.writeEnd.number)
        process = try Spawn.start(
            "/proc/self/exe", [Self.commandName, Self.commandName, marker],
            environment: Spawn.inheritedEnvironment()
        ) { actions in
            posix_spawn_file_actions_adddup2(&actions, end, STDIN_FILENO)
            posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO)
            // Don't let the reaper inherit standard error. A reader of that pipe would otherwise see no end
            // of file until the reaper exits.
            posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, "/dev/null", O_WRONLY, 0)
        }
        readiness = Mutex(readyPipe.takeReadEnd())
        pipeToReaper = Descriptor(owning: pipe.takeWriteEnd())
    }

    deinit {
        // Kill the reaper, because no command is left for it to supervise.
        kill(process, SIGKILL)
        waitpid(process, nil, 0)
    }

    /// Returns an ID for a command that is about to start, and a marker to put in its environment so that its
    /// descendants can be found. Waits until the reaper is ready, so that no command runs unsupervised.
    package func registerCommand() throws(SystemError) -> (number: Int32, mark: String) {
        try readiness.withLock { end throws(SystemError) in
            guard end >= 0 else { return }
            let readyPipe = end
            var byte: UInt8 = 0
            let count = try systemCall("read") { read(readyPipe, &byte, 1) }
            guard count == 1 else { throw SystemError(code: ECHILD, call: Self.commandName) }
            close(readyPipe)
            end = -1
        }
        let number = count.withLock { count in
            count += 1
            return count
        }
        send(Message(number: number, process: 0))
        return (number, Self.marker(marker, number))
    }

    /// Reports a command's process ID.
    package func commandStarted(_ number: Int32, _ process: pid_t) {
        send(Message(number: number, process: process))
    }

    /// Reports that a command has exited. Its background processes are left running.
    package func commandExited(_ number: Int32) { send(Message(number: number, process: -1)) }

    private func send(_ message: Message) { try? Terminal.writeAll(message.bytes, to: pipeToReaper.number) }

    private static func marker(_ prefix: String, _ number: Int32) -> String { "\(prefix).\(number);" }

    // MARK: In the reaper process

    /// Waits until the parent program exits, then terminates its commands that are still running.
    package static func run(marker: String) {
        for number in [SIGTERM, SIGINT, SIGHUP, SIGQUIT] { signal(number, SIG_IGN) }
        // Change the process name, so that the reaper survives a `killall parley`.
        if let name = try? Files.open("/proc/self/comm", .update) {
            try? Terminal.writeAll(Array(Self.commandName.utf8), to: name.number)
        }
        Terminal.write([1])
        var running: [Int32: pid_t] = [:]
        var input: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 4_096)
        while let count = try? systemCall("read", { read(STDIN_FILENO, &chunk, chunk.count) }), count > 0 {
            input += chunk[..<count]
            while input.count >= Message.size {
                let message = input.withUnsafeBytes { $0.loadUnaligned(as: (Int32, Int32).self) }
                running[message.0] = message.1 < 0 ? nil : message.1
                input.removeFirst(Message.size)
            }
        }
        guard !running.isEmpty else { return }
        var tree = ProcessTree(running.map { ($0.value, Self.marker(marker, $0.key)) })
        tree.terminate()
    }
}

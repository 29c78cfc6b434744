package import Glibc
package import Platform

/// A child process whose output is captured. The child detects that its parent has died when its standard
/// input is closed.
package final class ChildProcess {
    package let pid: pid_t
    /// The child's standard output and error; non-blocking at both ends.
    package let output: Descriptor
    /// The write end of the child's standard input. It is never written to, and closes when this process
    /// dies.
    private let standardInput: Descriptor
    package private(set) var termination: TerminationStatus?

    /// Starts this executable with other arguments and no blocked signals. The child gets its own process
    /// group, so that Ctrl-C on the terminal does not reach it.
    package init(arguments: [String]) throws(SystemError) {
        let input = try Pipe.make()
        let output = try Pipe.make()
        for number in [output.readEnd.number, output.writeEnd.number] {
            // Make the pipe non-blocking, so that a child node drops log lines instead of stalling when this
            // process is slow to read them.
            try systemCall("fcntl") { fcntl(number, F_SETFL, O_NONBLOCK) }
        }
        let (reading, writing) = (input.readEnd.number, output.writeEnd.number)
        // Pass on the environment, because it may contain the library search path.
        pid = try Spawn.start(
            Spawn.executablePath(), ["parley"] + arguments, environment: Spawn.inheritedEnvironment()
        ) { actions in
            posix_spawn_file_actions_adddup2(&actions, reading, STDIN_FILENO)
            posix_spawn_file_actions_adddup2(&actions, writing, STDOUT_FILENO)
            posix_spawn_file_actions_adddup2(&actions, writing, STDERR_FILENO)
        }
        self.output = output.readEnd
        standardInput = input.writeEnd
    }

    /// Sends a signal, unless the process has exited.
    package func signal(_ number: Int32) {
        if termination == nil { kill(pid, number) }
    }

    /// Checks whether the process has exited, without blocking.
    package func reap() -> TerminationStatus? {
        if termination == nil { termination = TerminationStatus.reap(at: pid) }
        return termination
    }
}

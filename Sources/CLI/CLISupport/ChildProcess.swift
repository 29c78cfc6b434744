package import Glibc
package import Platform

/// A process that this one started: its output can be read, it can be stopped, and it learns of this
/// process's death through its standard input.
package final class ChildProcess {
    package let pid: pid_t
    /// What it writes to standard output and error; not blocking, here and there.
    package let output: Descriptor
    /// Never written to; closed by the kernel at the latest.
    private let lifeline: Descriptor
    package private(set) var ending: Ending?

    /// Starts this program again with other arguments, in a process group of its own so that a terminal's
    /// Ctrl-C does not reach it, and with no signal blocked.
    package init(arguments: [String]) throws(SystemError) {
        let input = try Pipe.make()
        let output = try Pipe.make()
        for number in [output.reading.number, output.writing.number] {
            // A node must never wait for this process to read its log: lines are dropped instead.
            try attempt("fcntl") { fcntl(number, F_SETFL, O_NONBLOCK) }
        }
        let (reading, writing) = (input.reading.number, output.writing.number)
        // Its environment holds where the program's libraries are.
        pid = try Spawn.start(
            Spawn.ownProgram(), ["parley"] + arguments, environment: Spawn.inheritedEnvironment()
        ) { actions in
            posix_spawn_file_actions_adddup2(&actions, reading, STDIN_FILENO)
            posix_spawn_file_actions_adddup2(&actions, writing, STDOUT_FILENO)
            posix_spawn_file_actions_adddup2(&actions, writing, STDERR_FILENO)
        }
        self.output = output.reading
        lifeline = input.writing
    }

    /// Sends a signal, unless the process has ended.
    package func signal(_ number: Int32) {
        if ending == nil { kill(pid, number) }
    }

    /// Looks whether the process has ended, without waiting for it.
    package func reap() -> Ending? {
        if ending == nil { ending = Ending.look(at: pid) }
        return ending
    }
}

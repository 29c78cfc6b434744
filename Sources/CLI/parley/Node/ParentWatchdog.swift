// Stops a child node when its parent dies, because an orphaned node would keep its ports and file locks. The
// parent holds the other end of the child's standard input, and the kernel closes that end however the parent
// dies.

import CLISupport
import Glibc
import Platform

enum ParentWatchdog {
    /// The seconds that a node may take to stop after its parent has died, before it exits forcibly.
    private static let shutdownSeconds: UInt32 = 15

    /// Starts a thread that sends this process SIGTERM when standard input ends.
    static func watchStandardInput() throws(CommandFailure) {
        do throws(SystemError) {
            _ = try startThread(named: "lifeline", owning: STDIN_FILENO) { descriptor in
                waitForEnd(of: descriptor)
                kill(getpid(), SIGTERM)
                sleep(shutdownSeconds)
                _exit(ExitStatus.failure.rawValue)
            }
        } catch {
            throw CommandFailure(.failure, "cannot watch standard input: \(error)")
        }
    }

    private static func waitForEnd(of descriptor: Int32) {
        var byte: UInt8 = 0
        while true {
            let count = read(descriptor, &byte, 1)
            if count == 0 || count < 0 && errno != EINTR { return }
        }
    }
}

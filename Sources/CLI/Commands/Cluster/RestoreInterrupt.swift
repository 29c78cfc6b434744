import Glibc
import Synchronization

/// Delays the first Ctrl-C or SIGTERM, so that a restore job can be cancelled. The second ends the program.
package enum RestoreInterrupt {
    private static let signals: [Int32] = [SIGINT, SIGTERM]
    private static let received: Atomic<Bool> = Atomic(false)

    package static var isPending: Bool { received.load(ordering: .relaxed) }

    /// Returns whether a signal has arrived since the last call.
    static func take() -> Bool { received.exchange(false, ordering: .relaxed) }

    static func enable() {
        // A signal handler must not be the first to use a lazy global.
        _ = isPending
        for number in signals {
            signal(number) { _ in
                let text: StaticString = "\nparley: cancelling; after another interrupt, the job continues\n"
                _ = write(STDERR_FILENO, text.utf8Start, text.utf8CodeUnitCount)
                RestoreInterrupt.received.store(true, ordering: .relaxed)
                RestoreInterrupt.disable()
            }
        }
    }

    static func disable() { for number in signals { signal(number, SIG_DFL) } }
}

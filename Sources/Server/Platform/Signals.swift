import CPlatform
import Glibc

/// Delivers termination, reload and child signals through a descriptor that a poller can wait on (signalfd).
public struct SignalSource: ~Copyable, Sendable {
    /// A supported signal.
    public enum Signal: Sendable, Hashable, CaseIterable {
        /// SIGTERM, from a supervisor.
        case terminate
        /// SIGINT, from a terminal.
        case interrupt
        /// SIGHUP, from a closed terminal or as a request to reload the node's files.
        case hangUp
        /// SIGCHLD: a child process has exited.
        case childEnded

        /// The signal number.
        public var number: Int32 {
            switch self {
            case .terminate: SIGTERM
            case .interrupt: SIGINT
            case .hangUp: SIGHUP
            case .childEnded: SIGCHLD
            }
        }
    }

    /// The descriptor for ``Poller/add(_:token:for:)``. It is readable while a signal is pending.
    public let descriptor: Descriptor

    /// Blocks the signals in the calling thread, and delivers them through ``descriptor`` instead.
    ///
    /// Call this on the main thread before starting any other thread, because a signal delivered to a thread
    /// that does not block it would terminate the process. Threads from ``startThread(named:owning:_:)``
    /// already block all signals.
    public init(_ signals: [Signal] = [.terminate, .interrupt]) throws(SystemError) {
        let numbers = signals.map(\.number)
        descriptor = Descriptor(
            owning: try systemCall("signalfd") { parley_signal_descriptor(numbers, Int32(numbers.count)) })
    }

    /// Takes the next pending signal, if there is one.
    public func next() -> Signal? {
        let number = parley_next_signal(descriptor.number)
        return Signal.allCases.first { $0.number == number }
    }

    /// Keeps SIGHUP pending until a ``SignalSource`` collects it, and records the path of standard error so
    /// that the file can be reopened. A node calls this first, so that a SIGHUP from log rotation cannot
    /// terminate the node while it starts or joins a cluster.
    public static func deferHangUp() {
        var set = sigset_t()
        sigemptyset(&set)
        sigaddset(&set, SIGHUP)
        pthread_sigmask(SIG_BLOCK, &set, nil)
        _ = RedirectedOutput.standardError
    }

    /// Makes writes to a closed connection fail with `EPIPE` instead of ending the process.
    public static func ignoreBrokenPipes() { parley_ignore_broken_pipes() }

    /// Makes the kernel reap child processes automatically. PID 1 in a container inherits orphans, such as
    /// timed-out health checks, and would otherwise have to wait for each.
    public static func ignoreChildren() { parley_ignore_children() }
}

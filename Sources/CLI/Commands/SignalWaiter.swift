import CLISupport
import Platform
import Primitives

/// Takes over the process's termination signals and SIGCHLD, for a program that supervises a command.
struct SignalWaiter: ~Copyable {
    private let signals: SignalSource
    private var poller: Poller

    init() throws(CommandFailure) {
        let signals = try withSystemErrors("cannot set up signal handling") { () throws(SystemError) in
            try SignalSource([.terminate, .interrupt, .hangUp, .childEnded])
        }
        let poller = try withSystemErrors("cannot create a poller") { () throws(SystemError) in try Poller() }
        try withSystemErrors("cannot wait for signals") { () throws(SystemError) in
            try poller.add(signals.descriptor, token: 1, for: .read)
        }
        self.signals = signals
        self.poller = poller
    }

    /// Returns the next pending signal other than SIGCHLD.
    func next() -> Int32? {
        while let signal = signals.next() { if signal != .childEnded { return signal.number } }
        return nil
    }

    /// Waits for any signal, or until `instant`.
    mutating func wait(until instant: Instant) {
        var ready: [Poller.Ready] = []
        poller.wait(until: instant, into: &ready)
    }
}

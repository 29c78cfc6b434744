import CLISupport
import Platform

/// Turns SIGINT and SIGTERM into a request to stop, so that a report can clean up.
final class Interruption {
    private let signals: SignalSource
    private var hasArrived = false

    init() throws { signals = try SignalSource() }

    var isRequested: Bool {
        hasArrived = hasArrived || signals.next() != nil
        return hasArrived
    }

    func check() throws {
        if isRequested { throw CommandFailure(.failure, "interrupted") }
    }
}

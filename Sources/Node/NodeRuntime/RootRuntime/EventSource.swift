import Platform
import Primitives

/// A part of the process with descriptors of its own, which the event loop drives beside the root replica.
protocol EventSource: AnyObject {
    /// When the source needs a turn even without an event.
    var deadline: Instant { get }
    /// Reads from a ready descriptor. Returns false if the event belongs to another source.
    func handle(_ event: Poller.Ready, on poller: borrowing Poller) -> Bool
    /// Reads the input that must not wait, when more descriptors are ready than one turn handles.
    func readUrgentInput()
    /// Passes the requests that have arrived to the replicas.
    func dispatch(on poller: borrowing Poller)
    /// Runs after the root replica has responded to its clients.
    func finishTurn(on poller: borrowing Poller)
    /// Writes the turn's responses to the source's own connections.
    func flush(on poller: borrowing Poller)
    /// Runs after the connections have been flushed, as the last step before the loop waits.
    func endTurn()
    /// Runs after the last turn. Sources close in reverse order.
    func close()
}

extension EventSource {
    func finishTurn(on poller: borrowing Poller) {}
    func flush(on poller: borrowing Poller) {}
    func readUrgentInput() {}
    func endTurn() {}
    func close() {}
}

/// The tokens of the event loop's poller. Listeners have further ranges, which differ in their top byte.
enum PollerToken {
    static let mailbox: UInt64 = 1
    static let signals: UInt64 = 2
    static let datagrams: UInt64 = 3
    static let jobs: UInt64 = 5
    static let nodeMailbox: UInt64 = 6
    static let peers: UInt64 = 9
    /// The reports of the other event loops.
    static let loops: UInt64 = 10
    /// The mailboxes of the namespaces' replicas, offset by group ID.
    static let replicas: Range<UInt64> = (1 << 32)..<(1 << 56)
}

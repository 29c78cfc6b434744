public import Curl
public import Platform
public import Primitives

/// Sends requests to other nodes from the caller's event loop. Compared with a ``PeerTransport``, this saves
/// two thread wake-ups per request, but libcurl's work takes the caller's time.
public final class InlinePeerTransport {
    /// libcurl writes 64 KiB at a time. Without repetition, a busy event loop would slow down large requests.
    /// With too much, a follower's catch-up would delay the leader's clients.
    private static let maxWritesPerPoll = 8

    private var loop: TransportLoop

    /// Creates a transport. The parameters are those of a ``PeerTransport``.
    public init(limits: PeerTransport.Limits, headers: [String], files: ClientFiles) throws(SystemError) {
        loop = try TransportLoop(limits: limits, headers: headers, files: files)
    }

    /// Makes `poller` report `token` whenever ``poll(into:)`` has I/O to do.
    public func register(with poller: borrowing Poller, token: UInt64) throws(SystemError) {
        try loop.register(with: poller, token: token)
    }

    /// When ``poll(into:)`` is due even without I/O.
    public var deadline: Instant { loop.deadline }

    /// Runs a command, and writes its request at once if a connection is free.
    public func perform(_ command: PeerCommand) {
        loop.perform(command)
        loop.advance()
        if case .send(_, _, _, let body) = command, body.count > 32 << 10 { transfer() }
    }

    /// Does the pending I/O without blocking, and replaces the contents of `reports`.
    public func poll(into reports: inout [PeerReport]) {
        transfer()
        loop.takeReports(into: &reports)
    }

    private func transfer() {
        for _ in 0..<Self.maxWritesPerPoll {
            let hasWritten = loop.wait(until: .zero).hasWritten
            loop.advance()
            guard hasWritten else { return }
        }
    }
}

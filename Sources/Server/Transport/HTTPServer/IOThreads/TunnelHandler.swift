public import Primitives

/// Serves the HTTP/2 connections that a server has on one I/O thread. Only that thread uses it.
///
/// `server` is the thread's own, with its own IDs; ``HTTPServer/originalID(of:)`` translates them.
public protocol TunnelHandler: AnyObject {
    /// When the thread must take its next turn.
    var deadline: Instant { get }
    /// False while earlier input is still to be parsed.
    var wantsInput: Bool { get }

    /// Handles a value from ``HTTPServer/sendToTunnelHandler(_:on:)``.
    func perform(_ command: any Sendable, on server: inout HTTPServer, at now: Instant)
    /// Parses a bounded part of the input.
    func receive(from server: inout HTTPServer, at now: Instant)
    /// Passes output to the connections.
    func flush(to server: inout HTTPServer, at now: Instant)
    /// Called when any connection has closed.
    func connectionClosed(_ id: ConnectionID)
    /// Called for each ``Inbound/drained(_:)`` event.
    func connectionDrained(_ id: ConnectionID)

    /// Whether the next report must be sent without delay; nil if there is nothing to report.
    var isReportUrgent: Bool? { get }
    /// Removes and returns the value for ``HTTPServer/takeTunnelReports()``, and the input that it holds.
    func takeReport() -> (value: any Sendable, requests: Int, bytes: Int)
}

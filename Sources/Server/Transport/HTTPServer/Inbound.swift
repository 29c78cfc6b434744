public import HTTP
public import Security

/// Identifies an open client connection by its slot in the connection table and a generation. The generation
/// increases when the slot is reused, so the ID of a closed connection never matches a new one.
public struct ConnectionID: Hashable, Sendable, CustomStringConvertible {
    /// The index in the server's connection table.
    public let slot: UInt32
    /// The number of times that the slot was used before.
    public let generation: UInt32

    /// Creates an identifier.
    public init(slot: UInt32, generation: UInt32) {
        self.slot = slot
        self.generation = generation
    }

    /// The slot and generation, e.g. `17.2`.
    public var description: String { "\(slot).\(generation)" }
}

/// The transport-level information about a client, independent of its requests.
public struct ConnectionInfo: Sendable, Equatable {
    /// Whether the connection uses TLS.
    public var isEncrypted = false
    /// The client certificate, if one was presented.
    public var certificate: ClientCertificate?
    /// The client's IP address, or an empty string if it is unknown.
    public let address: String
    /// Whether three quarters of the port's connections were in use when this one was accepted.
    public var isScarce: Bool = false
    /// Whether the client is on another machine.
    public var isRemote: Bool = false

    /// Creates the information for a plaintext connection.
    public init(address: String = "") { self.address = address }
}

/// An event that the HTTP server passes to the application.
public enum Inbound: Sendable {
    /// A complete request, which needs exactly one response. The connection's next pipelined request is
    /// passed on only after that response.
    case request(ConnectionID, Request)
    /// The connection has closed, and its ID is no longer valid. Reported only if a request or stream was in
    /// flight, or if the application called ``HTTPServer/watch(_:_:)`` for it.
    case closed(ConnectionID)
    /// All buffered output has been written. Reported once per call of ``HTTPServer/reportDrain(of:)``.
    case drained(ConnectionID)
}

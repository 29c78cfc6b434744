// Lets the application reject a request based on its headers while a large body is still arriving.

public import HTTP
public import Primitives

extension HTTPServer {
    /// Whether ``takeLargeBodies()`` may return anything.
    public var hasLargeBodies: Bool { !largeBodies.isEmpty || remote?.newLargeBodies.isEmpty == false }

    /// Returns the connections on which an incomplete body has passed 64 KiB since the last call.
    public mutating func takeLargeBodies() -> [ConnectionID] {
        defer {
            largeBodies = []
            remote?.newLargeBodies = []
        }
        return largeBodies.filter { table.isOpen($0) }.map { table.id(at: $0) }
            + (remote?.newLargeBodies ?? [])
    }

    /// The head of the request whose body is still arriving, if there is one.
    public func arriving(on id: ConnectionID) -> Request? {
        table.index(of: id).flatMap { table[$0].arrivingBytes > 0 ? table[$0].http.pendingRequest : nil }
            ?? remote?.arriving[id]
    }

    /// Responds to the request whose body is still arriving, drops the body and ends the connection.
    public mutating func rejectArriving(on id: ConnectionID, _ response: Response, at now: Instant) {
        remote?.arriving[id] = nil
        guard let index = table.index(of: id) else { return forward(.rejectArriving(response), to: id) }
        guard table[index].arrivingBytes > 0 else { return }
        advance(to: now)
        table[index].http.refuseInput(response, at: tickContext)
        recordBodyProgress(of: index)
        touch(index)
    }
}

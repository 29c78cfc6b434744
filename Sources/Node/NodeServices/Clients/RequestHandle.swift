package import Replication
import Transport

/// Identifies one request from its arrival until the end of its response.
///
/// Every request gets a new generation, so a late response cannot reach the next request on the connection.
package struct RequestHandle: Hashable, Sendable {
    /// A small number that is unique among the open requests, for tables that are indexed by request.
    package let slot: UInt32
    package let generation: UInt32

    package init(slot: UInt32, generation: UInt32) {
        self.slot = slot
        self.generation = generation
    }
}

extension RequestHandle {
    /// The slot and generation packed into one number.
    package var rawValue: UInt64 { UInt64(slot) << 32 | UInt64(generation) }

    package init(rawValue: UInt64) {
        self.init(slot: UInt32(rawValue >> 32), generation: UInt32(truncatingIfNeeded: rawValue))
    }

    package init(_ request: PeerRequestID) { self.init(rawValue: request.rawValue) }
}

extension PeerRequestID {
    package init(_ handle: RequestHandle) { self.init(handle.rawValue) }
}

/// Maps handles to HTTP/1.1 connections, each of which serves one request at a time.
struct RequestHandleTable {
    struct Entry {
        var connection: ConnectionID
        var generation: UInt32
        var isOpen: Bool
    }

    var entries: [Entry?] = []

    /// Issues the handle for a new request, which invalidates the previous one in the connection's slot.
    mutating func open(on connection: ConnectionID) -> RequestHandle {
        let slot = Int(connection.slot)
        while entries.count <= slot { entries.append(nil) }
        let generation = (entries[slot]?.generation ?? 0) &+ 1
        entries[slot] = Entry(connection: connection, generation: generation, isOpen: true)
        return RequestHandle(slot: connection.slot, generation: generation)
    }

    /// Marks the response as complete.
    mutating func finish(_ handle: RequestHandle) {
        if entry(of: handle) != nil { entries[Int(handle.slot)]?.isOpen = false }
    }

    /// The connection of a request whose response is not complete.
    func openConnection(of handle: RequestHandle) -> ConnectionID? {
        entry(of: handle).flatMap { $0.isOpen ? $0.connection : nil }
    }

    /// Returns a request's connection, even after the response is complete; nil once the next request has
    /// begun in that connection slot.
    func connection(of handle: RequestHandle) -> ConnectionID? { entry(of: handle)?.connection }

    func latestHandle(on connection: ConnectionID) -> RequestHandle? {
        let slot = Int(connection.slot)
        guard slot < entries.count, let entry = entries[slot], entry.connection == connection else {
            return nil
        }
        return RequestHandle(slot: connection.slot, generation: entry.generation)
    }

    private func entry(of handle: RequestHandle) -> Entry? {
        let slot = Int(handle.slot)
        guard slot < entries.count, let entry = entries[slot], entry.generation == handle.generation else {
            return nil
        }
        return entry
    }
}

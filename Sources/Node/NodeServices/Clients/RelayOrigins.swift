package import HTTPServer
import Primitives

/// What a replica knows about the client of a request that another node has relayed.
package final class RelayOrigin {
    let id: RelayMessage.ID
    let handle: RequestHandle
    let client: ConnectionInfo
    /// The hold that the request continues.
    package let hold: HoldDescriptor?
    /// Whether the relaying node has reported that the client disconnected. A closed connection alone proves
    /// nothing, because the client may outlive the relaying node.
    package var hasClientClosed = false

    package init(id: RelayMessage.ID, handle: RequestHandle, client: ConnectionInfo, hold: HoldDescriptor?) {
        (self.id, self.handle, self.client, self.hold) = (id, handle, client, hold)
    }
}

/// The origins of the relayed requests, at most one for each connection slot.
struct RelayOrigins {
    private var bySlot: [RelayOrigin?] = []
    /// When each relaying process that sends heartbeats was last heard from.
    private var lastHeard: [UInt64: Instant] = [:]

    subscript(handle: RequestHandle) -> RelayOrigin? {
        guard handle.slot < bySlot.count, let origin = bySlot[Int(handle.slot)] else { return nil }
        return origin.handle == handle ? origin : nil
    }

    subscript(id: RelayMessage.ID) -> RelayOrigin? { bySlot.first { $0?.id == id } ?? nil }

    func expectsHeartbeats(of process: UInt64) -> Bool { lastHeard[process] != nil }

    mutating func recordHeartbeat(of process: UInt64, at now: Instant) {
        guard lastHeard.updateValue(now, forKey: process) == nil else { return }
        let known: Set<UInt64> = Set(bySlot.compactMap { $0?.id.process })
        lastHeard = lastHeard.filter { $0.key == process || known.contains($0.key) }
    }

    /// Returns for how long the process that relays a request has been silent. TCP can't tell, because the
    /// kernel of a hung process still acknowledges data.
    func silence(of handle: RequestHandle, at now: Instant) -> Instant.TimeAmount {
        self[handle].flatMap { lastHeard[$0.id.process] }.map { now - $0 } ?? .zero
    }

    mutating func insert(_ origin: RelayOrigin) {
        while bySlot.count <= origin.handle.slot { bySlot.append(nil) }
        bySlot[Int(origin.handle.slot)] = origin
    }
}

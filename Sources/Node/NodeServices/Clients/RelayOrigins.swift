import HTTP
import Primitives
import Synchronization
package import Transport

/// What a replica knows about the client of a request that another node has relayed.
package final class RelayOrigin: Sendable {
    let id: RelayMessage.ID
    let handle: RequestHandle
    let client: ConnectionInfo
    /// The hold that the request continues.
    package let hold: HoldDescriptor?
    package let write: RelayMessage.Write?
    /// Whether the request appears in each ``RelayReport``.
    let isMonitored: Bool
    private let isClosed: Atomic<Bool> = Atomic(false)
    private let sent: Atomic<UInt64> = Atomic(0)
    private let isTerminated: Atomic<Bool> = Atomic(false)

    package init(
        id: RelayMessage.ID, handle: RequestHandle, client: ConnectionInfo, hold: HoldDescriptor?,
        write: RelayMessage.Write? = nil, isMonitored: Bool = false
    ) {
        (self.id, self.handle, self.client, self.hold) = (id, handle, client, hold)
        self.write = write
        self.isMonitored = isMonitored
    }

    /// Marks a response as the replica's. `hasLength` is false if only its end delimits the body.
    func begin(_ response: inout Response, hasLength: Bool) {
        let needsTerminator: Bool = isMonitored && !hasLength
        isTerminated.store(needsTerminator, ordering: .relaxed)
        let value: StaticString = needsTerminator ? RelayMessage.terminatedValue : "1"
        response.addField(RelayMessage.servedHeader, value)
        recordSent(1 + response.body.count)
    }

    func recordSent(_ count: Int) { if isMonitored { sent.add(UInt64(count), ordering: .relaxed) } }

    /// Returns the last bytes of a streaming response as they must be sent.
    func end(_ last: [UInt8]) -> [UInt8] {
        let bytes: [UInt8] = isTerminated.load(ordering: .relaxed) ? last + [RelayMessage.terminator] : last
        recordSent(bytes.count)
        return bytes
    }

    var progress: RelayReport.Call {
        RelayReport.Call(number: id.number, sent: sent.load(ordering: .relaxed))
    }

    /// Whether the relaying node has reported that the client disconnected. A closed connection alone proves
    /// nothing, because the client may outlive the relaying node.
    package var hasClientClosed: Bool { isClosed.load(ordering: .relaxed) }

    func recordClientClosed() { isClosed.store(true, ordering: .relaxed) }
}

/// When each relaying process that sends heartbeats was last heard from. All event loops read it.
package final class RelayHeartbeats: Sendable {
    private let lastHeard: Mutex<[UInt64: Instant]> = Mutex([:])

    /// A new process makes it forget those that are not `known`.
    func record(_ process: UInt64, at now: Instant, known: () -> Set<UInt64>) {
        guard lastHeard.withLock({ $0.updateValue(now, forKey: process) }) == nil else { return }
        let kept: Set<UInt64> = known().union([process])
        lastHeard.withLock { $0 = $0.filter { kept.contains($0.key) } }
    }

    /// Returns for how long the process that relays a request has been silent. TCP can't tell, because the
    /// kernel of a hung process still acknowledges data.
    func silence(of origin: RelayOrigin?, at now: Instant) -> Instant.TimeAmount {
        origin.flatMap { origin in lastHeard.withLock { $0[origin.id.process] } }.map { now - $0 } ?? .zero
    }
}

/// The origins of the relayed requests, at most one for each connection slot.
struct RelayOrigins {
    private var bySlot: [RelayOrigin?] = []

    subscript(handle: RequestHandle) -> RelayOrigin? {
        guard handle.slot < bySlot.count, let origin = bySlot[Int(handle.slot)] else { return nil }
        return origin.handle == handle ? origin : nil
    }

    subscript(id: RelayMessage.ID) -> RelayOrigin? { bySlot.first { $0?.id == id } ?? nil }

    var processes: Set<UInt64> { Set(bySlot.compactMap { $0?.id.process }) }

    func monitored(by process: UInt64) -> [RelayOrigin] {
        bySlot.compactMap { $0?.isMonitored == true && $0?.id.process == process ? $0 : nil }
    }

    mutating func remove(_ handle: RequestHandle) {
        if self[handle] != nil { bySlot[Int(handle.slot)] = nil }
    }

    mutating func insert(_ origin: RelayOrigin) {
        while bySlot.count <= origin.handle.slot { bySlot.append(nil) }
        bySlot[Int(origin.handle.slot)] = origin
    }
}

// Information about the client requests in flight, for metrics and the audit log.
package import API
package import Admission
package import HTTP
package import NodeServices
package import Primitives
import Security
package import Store
package import Transport

extension ClientInfo {
    package init(_ connection: ConnectionInfo) {
        self.init(
            address: connection.address, isEncrypted: connection.isEncrypted,
            certificateName: connection.certificate?.name,
            certificateIssuedAt: connection.certificate?.issuedAt,
            isNode: connection.certificate?.isNode == true,
            isScarce: connection.isScarce, isRemote: connection.isRemote)
    }
}

/// The ticket of a request on the native port. It is concluded when its response starts or its client
/// disconnects.
package final class InFlightRequest: Ticket {
    var audited: AuditedRequest { didSet { isMutating = audited.isMutating } }
    /// The namespace of a request that this node relays or rejects, because it reaches no replica here.
    package var namespace: String?
    /// The request ID of a write.
    var id: RequestID?
    /// Set for a relayed write, until its first command is submitted.
    var relayedWrite: RelayMessage.Write?
    /// When the request began to wait for a grant. The loop's cached time could precede the request.
    var waitingSince: Instant?
    /// A time before the request's grant began, if a later one than its start is known.
    var grantedAfter: Instant?
    /// A namespace's request until its response begins, so that it can be routed again if its shard moves.
    var routable: Request?
    /// The request's waiter for a lock, if it stays queued for the shard's new group to serve.
    var keptWaiter: RequestID?
    fileprivate var generation: UInt32 = 0
    fileprivate var owner: Int = 0
    /// The request without its body. It is kept while authentication is off, so that its credentials can be
    /// checked if authentication is enabled.
    private(set) var head: Request?
    /// The extra permissions needed to keep receiving this response if authentication is enabled later. They
    /// are needed because the response began without filtering by permission.
    var unfilteredPermissions: [RequiredPermission] = []

    package init(audited: AuditedRequest, connectionInfo: ConnectionInfo, startedAt: Instant) {
        let isMutating: Bool = audited.isMutating
        self.audited = audited
        super.init(client: ClientInfo(connectionInfo))
        self.startedAt = startedAt
        self.isMutating = isMutating
    }

    package override var operationName: String {
        "\(audited.method)".uppercased() + " " + (audited.route?.entry.pattern ?? "to a namespace")
    }
    package override var firstKey: [UInt8]? { readKey ?? audited.firstKey }

    /// Says in the audit record why a login was refused.
    package func auditRefusal(_ reason: String) { audited.details.access = [.text("reason", reason)] }

    /// Names in the audit record the member that joins, or gets a certificate.
    package func audit(member: String) { audited.details.setNames([Array(member.utf8)]) }

    package func keepHead(of request: Request) {
        head = request
        head?.body = []
    }
}

/// The request in flight on each connection. Stored in an array indexed by connection slot for speed, because
/// every request accesses it twice.
package final class InFlightRequests {
    /// The replicas of an event loop share one, or each would keep a request for every slot.
    package final class Storage {
        fileprivate var bySlot: [InFlightRequest?] = []
        fileprivate var lastOwner: Int = 0

        package init() {}
    }

    private let storage: Storage
    private let owner: Int

    init(in storage: Storage) {
        storage.lastOwner += 1
        owner = storage.lastOwner
        self.storage = storage
    }

    /// The request in flight on a connection.
    subscript(handle: RequestHandle) -> InFlightRequest? {
        last(on: handle).flatMap { $0.isConcluded ? nil : $0 }
    }

    /// Returns the request with this handle even if its response has already begun, as with an open stream.
    package func last(on handle: RequestHandle) -> InFlightRequest? {
        let slot = Int(handle.slot)
        guard slot < storage.bySlot.count, let request = storage.bySlot[slot],
            request.generation == handle.generation, request.owner == owner
        else {
            return nil
        }
        return request
    }

    package func begin(_ request: InFlightRequest, on handle: RequestHandle) {
        let slot = Int(handle.slot)
        while storage.bySlot.count <= slot { storage.bySlot.append(nil) }
        request.generation = handle.generation
        request.owner = owner
        storage.bySlot[slot] = request
    }

    package func remove(_ handle: RequestHandle) {
        if last(on: handle) != nil { storage.bySlot[Int(handle.slot)] = nil }
    }

    /// The last request in each connection slot, with its handle. The connection may have closed since.
    package var all: [(RequestHandle, InFlightRequest)] {
        storage.bySlot.enumerated().compactMap { slot, request in
            guard let request, request.owner == owner else { return nil }
            return (RequestHandle(slot: UInt32(slot), generation: request.generation), request)
        }
    }

    /// Returns a request's authenticated caller.
    package func caller(on handle: RequestHandle) -> ResolvedPrincipal? { last(on: handle)?.caller }

    /// Returns the ID of a request's first command: the relaying node's with its stamp, or else `fresh`.
    func assignID(_ fresh: RequestID, on handle: RequestHandle) -> (id: RequestID, stamp: WriteStamp?) {
        guard let request = last(on: handle) else { return (fresh, nil) }
        let relayed: RelayMessage.Write? = request.relayedWrite.take()
        let id: RequestID = relayed?.id ?? fresh.sent(by: request.caller)
        var stamp: WriteStamp? = relayed?.stamp
        stamp?.copy = UInt32(truncatingIfNeeded: fresh.low)
        request.id = id
        return (id, stamp)
    }

    /// Whether the relaying node has sent this write before.
    func isRetry(on handle: RequestHandle) -> Bool { (last(on: handle)?.relayedWrite?.stamp.copy ?? 0) > 0 }

    /// Records a write's request ID.
    func record(_ id: RequestID, on handle: RequestHandle) { last(on: handle)?.id = id }
}

import API
import Admission
package import HTTP
package import NodeServices
import Primitives
import Replication
package import Store

/// Serves the clients of one shard of a namespace, which is its group's own store or one that it carries.
package final class HostedShard: EnvironmentAccess {
    package let environment: NodeEnvironment
    package let core: ReplicaCore
    /// The shard's entry in this node's copy of the catalogue.
    package var entry: Namespace {
        // A carrier's own store gets only requests about the group, which no move takes away.
        didSet { if entry.isCarrier { components.base.responder.onMoved = nil } }
    }
    let components: ShardComponents
    let mirror: AccessMirror
    let commands: CommandHandler
    let observer: ShardObserver = ShardObserver()
    /// The requests that may become holds, by connection slot. A hold that outlives the shard's stay here
    /// needs its credentials.
    private var holdRequests: [UInt32: Request] = [:]
    private var detachedHolds: Set<RequestHandle> = []
    private let outlet: ShardOutlet

    init(_ entry: Namespace, _ components: ShardComponents, root: RootLink, outlet: ShardOutlet) {
        let base: BaseComponents = components.base
        environment = base.environment
        core = base.core
        self.entry = entry
        self.components = components
        self.outlet = outlet
        mirror = AccessMirror(
            core: base.core, submitter: base.submitter, access: base.shared.access,
            passwords: base.shared.passwords, root: root, namespace: entry.baseName)
        commands = CommandHandler(
            core: base.core, admission: base.admission, submitter: base.submitter, responder: base.responder,
            mirror: mirror, quorum: base.quorum, doctor: base.doctor)
        if !entry.isCarrier {
            base.responder.onMoved = { [unowned self] in outlet.returnRequest($0, $1, self.entry) }
        }
        components.handlers.onReleaseMoved = { [shard = entry.shardID] in root.send(.release($0, in: shard)) }
    }

    package var backups: BackupCoordinator { components.store.backups }
    /// The number of calls that the shard has admitted.
    package var callCount: Int { components.base.admission.scheduler.callCount }
    var watchCounts: (behind: Int, open: Int) { components.handlers.watches.counts }
    var exporter: MetricsExporter { components.store.exporter }
    var submitter: CommandSubmitter { components.base.submitter }
    var trail: TransitionLog { components.base.trail }
    var isIdle: Bool { components.handlers.isIdle }
    var hasHolds: Bool { !components.handlers.holds.isEmpty }

    func route(_ request: Request, on handle: RequestHandle) {
        if !request.hasPathPrefix("/kv/"), !request.hasPathPrefix("/peer/"),
            components.base.transport.origin(of: handle) == nil
        {
            holdRequests[handle.slot] = request
            holdRequests[handle.slot]?.body = []
        }
        components.clients.requestRouter.route(request, on: handle)
    }

    func requestClosed(_ handle: RequestHandle) {
        holdRequests[handle.slot] = nil
        let inFlight: InFlightRequests = components.base.inFlight
        let hasResponded: Bool = inFlight.last(on: handle)?.isConcluded == true
        inFlight.last(on: handle)?.routable = nil
        components.base.responder.notifyClosed(handle)
        if hasResponded { inFlight.remove(handle) }
    }

    func requestDrained(_ handle: RequestHandle) { components.handlers.watches.reportUnsent(on: handle) }

    /// Gives up the holds for another replica to continue.
    func detachHolds() {
        detachedHolds = detachedHolds.filter { components.base.transport.isWaiting($0) }
        for (handle, hold) in components.handlers.holds.detachAll() {
            detachedHolds.insert(handle)
            if let request = holdRequests[handle.slot] { outlet.relayHold(hold, request, handle, entry) }
        }
    }

    /// Sends the clients that wait or stream to the shard's new group. Called in each turn after it has left.
    func endLongRequests() {
        if hasHolds { detachHolds() }
        if components.handlers.staleness.permanentOutage != nil {
            components.handlers.reaper.endStaleClients()
        }
        components.handlers.endLongRequests()
    }

    /// Disconnects the clients that still wait for a response.
    func close() {
        let base: BaseComponents = components.base
        for (handle, _) in base.inFlight.all {
            if base.transport.isWaiting(handle), !detachedHolds.contains(handle) {
                base.transport.close(handle)
            }
            base.inFlight.remove(handle)
        }
        base.admission.scheduler.isClosed = true
        base.responder.onMoved = nil
        mirror.cancel()
    }
}

/// Where a shard's requests go when it can no longer serve them. The replica's event loop sets both.
package final class ShardOutlet {
    /// Routes a client's request again.
    package var returnRequest: (Request, RequestHandle, Namespace) -> Void = { _, _, _ in }
    /// Continues the hold of a directly connected client through the relay.
    package var relayHold: (HoldDescriptor, Request, RequestHandle, Namespace) -> Void = { _, _, _, _ in }
}

import API
import Gossip
import Links
import NodeServices
import Primitives
import ReplicaRuntime
import Store

/// Starts a global snapshot for a client, and responds when it is complete.
final class GlobalSnapshotHandler: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let waiters: Waiters
    private let datagrams: DatagramTransport
    private let responder: Responder
    private let snapshotRecorder: GlobalSnapshotRecorder
    private let nodeStatus: () -> NodeStatus

    init(
        services: RequestServices, snapshotRecorder: GlobalSnapshotRecorder,
        nodeStatus: @escaping () -> NodeStatus
    ) {
        environment = services.environment
        core = services.core
        waiters = services.waiters
        datagrams = services.datagrams
        responder = services.responder
        self.snapshotRecorder = snapshotRecorder
        self.nodeStatus = nodeStatus
    }

    /// Responds with a completed snapshot, or starts one if this node has none in progress.
    func resume(_ plan: LocalPlan, _ begun: GlobalSnapshotID?, _ waiter: Waiter, isOver: Bool) {
        var id = begun
        if id == nil, !isOver {
            // Exclude only nodes that gossip has considered dead for over five seconds. A node wrongly
            // declared dead refutes that sooner.
            let members = datagrams.membership.view(at: now).members
            let absent = members.filter { $0.state > .suspect && now - $0.since > .seconds(5) }.map(\.id)
            id = datagrams.links.beginSnapshot(without: Set(absent), at: now)
            snapshotRecorder.recordPending()
        }
        guard isOver || id.map({ datagrams.links.snapshots.isComplete($0) }) == true else {
            var waiter = waiter
            waiter.cause = .snapshot(plan, id)
            return waiters.insert(waiter)
        }
        guard let id, let record = datagrams.links.endSnapshot(id, at: now) else {
            return responder.reject(
                waiter.handle, .overloaded, plan.traits,
                detail: "timed out waiting for other snapshots to finish")
        }
        // Wake the waiting requests, because another client may be waiting to start its own snapshot.
        waiters.needsRecheck = true
        var status = nodeStatus()
        let registered = record.missing.isEmpty ? [] : core.keyspace.participants(limit: .max)
        status.snapshot = GlobalSnapshot(record, memberList, registered, at: wall)
        responder.send(
            waiter.handle,
            responder.api.render(local: plan, status: status, context: core.responseContext()))
    }
}

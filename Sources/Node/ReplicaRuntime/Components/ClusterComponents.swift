import NodeServices
import Transport

/// Wires membership and the components that receive from peers.
package struct ClusterComponents {
    package let peerConnections: PeerConnections
    let membership: MembershipManager
    let snapshots: SnapshotTransfer
    let voteCheck: VoteEligibilityCheck
    package let peerReceiver: PeerReceiver
    let peerRouter: PeerRouter

    init(
        base: BaseComponents, network: NetworkComponents, operations: OperationsComponents
    ) {
        voteCheck = VoteEligibilityCheck(
            core: base.core, peerChannel: base.peerChannel, responder: base.responder,
            logWorkers: base.shared.workers.logs(for: base.environment), validator: network.validator,
            peerSender: network.peerSender)
        peerConnections = PeerConnections(
            core: base.core, transport: base.transport, injector: network.injector,
            formatLevels: network.formatLevels)
        membership = MembershipManager(
            core: base.core, peerChannel: base.peerChannel, responder: base.responder,
            formatLevels: network.formatLevels, peerConnections: peerConnections)
        snapshots = SnapshotTransfer(
            core: base.core, peerChannel: base.peerChannel, queues: base.queues, responder: base.responder,
            injector: network.injector)
        peerReceiver = PeerReceiver(
            core: base.core, responder: base.responder, peerSender: network.peerSender,
            observers: PeerReceiver.Observers(
                metrics: base.metrics, health: base.health, clocks: base.clocks,
                resources: operations.resources),
            guards: PeerReceiver.Guards(
                gate: base.gate, validator: network.validator, injector: network.injector),
            members: PeerReceiver.Members(
                formatLevels: network.formatLevels, peerConnections: peerConnections, membership: membership))
        peerRouter = PeerRouter(
            delegates: base.delegates, responder: base.responder, validator: network.validator,
            injector: network.injector, voteCheck: voteCheck, snapshots: snapshots,
            peerReceiver: peerReceiver)
        network.injector?.onRelease = {
            [unowned sender = network.peerSender, unowned peerReceiver] transfer in
            switch transfer {
            case .batch(let envelope): sender.transmit(envelope)
            case .part(let id, let offset, let bytes, let isLast):
                peerReceiver.receive(.fetched(id: id, offset: offset, bytes: bytes, isLast: isLast))
            }
        }
    }
}

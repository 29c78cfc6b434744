import NodeServices
import Transport

/// Wires membership and the components that receive from peers.
package struct ClusterComponents {
    package let peerConnections: PeerConnections
    let membership: MembershipManager
    let snapshots: SnapshotTransfer
    package let peerReceiver: PeerReceiver
    let peerRouter: PeerRouter

    init(
        services: RequestServices, network: NetworkComponents, replica: HostedReplica,
        operations: OperationsComponents, locator: any PeerLocator
    ) {
        peerConnections = PeerConnections(
            services: services, injector: network.injector, formatLevels: network.formatLevels)
        membership = MembershipManager(
            services: services, formatLevels: network.formatLevels, peerConnections: peerConnections,
            locator: locator)
        snapshots = SnapshotTransfer(services: services, injector: network.injector)
        peerReceiver = PeerReceiver(
            services: services, network: network, resources: operations.resources,
            peerConnections: peerConnections, membership: membership)
        peerRouter = PeerRouter(
            services: services, validator: network.validator, injector: network.injector,
            voteCheck: replica.voteCheck, snapshots: snapshots, peerReceiver: peerReceiver)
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

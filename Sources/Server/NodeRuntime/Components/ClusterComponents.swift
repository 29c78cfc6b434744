import PeerTransport

/// Wires membership, discovery, gossip and the components that receive from peers.
struct ClusterComponents {
    let peerAuth: PeerAuthenticator
    let peerConnections: PeerConnections
    let locator: any PeerLocator
    let membership: MembershipManager
    let snapshots: SnapshotTransfer
    let discovery: DiscoveryHandler
    let gossip: GossipDriver
    let peerReceiver: PeerReceiver
    let peerRouter: PeerRouter

    init(
        services: RequestServices, network: NetworkComponents, replica: HostedReplica,
        operations: OperationsComponents, process: ProcessResources,
        locator replicaLocator: (any PeerLocator)?
    ) {
        peerAuth = PeerAuthenticator(
            environment: services.environment, core: services.core, gate: process.gate,
            datagrams: process.datagrams, peerChannel: process.peerChannel, validator: network.validator,
            formatLevels: network.formatLevels)
        peerConnections = PeerConnections(
            environment: services.environment, core: services.core, http: process.http,
            injector: network.injector, formatLevels: network.formatLevels)
        locator =
            replicaLocator
            ?? NodeLocator(
                environment: services.environment, datagrams: process.datagrams,
                peerChannel: process.peerChannel, serverSecrets: process.serverSecrets, peerAuth: peerAuth,
                resolver: process.resolver)
        membership = MembershipManager(
            environment: services.environment, core: services.core, peerChannel: process.peerChannel,
            responder: services.responder, submitter: services.submitter, formatLevels: network.formatLevels,
            peerConnections: peerConnections, locator: locator)
        snapshots = SnapshotTransfer(
            environment: services.environment, core: services.core, transport: services.transport,
            peerChannel: process.peerChannel, checkpointQueue: process.queues.checkpoints,
            responder: services.responder, injector: network.injector)
        discovery = DiscoveryHandler(
            environment: services.environment, core: services.core, transport: services.transport,
            gate: process.gate, responder: services.responder, permissions: services.permissions)
        gossip = GossipDriver(
            environment: services.environment, datagrams: process.datagrams,
            faultControl: process.faultControl, clocks: services.clocks, peerSender: network.peerSender,
            transitions: replica.transitions)
        peerReceiver = PeerReceiver(
            environment: services.environment, core: services.core, transport: services.transport,
            metrics: services.metrics, gate: process.gate, lagTracker: services.lagTracker,
            clocks: services.clocks, responder: services.responder, validator: network.validator,
            injector: network.injector, peerSender: network.peerSender, formatLevels: network.formatLevels,
            resources: operations.resources, peerConnections: peerConnections, membership: membership,
            discovery: discovery)
        peerRouter = PeerRouter(
            environment: services.environment, transport: services.transport, gate: process.gate,
            responder: services.responder, injector: network.injector, voteCheck: replica.voteCheck,
            diagnostics: operations.diagnostics, faultEndpoint: operations.faultEndpoint, peerAuth: peerAuth,
            snapshots: snapshots, discovery: discovery, peerReceiver: peerReceiver)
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

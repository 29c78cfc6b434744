/// Wires the components that send to peers.
struct NetworkComponents {
    let injector: FaultInjector?
    let validator: PeerValidator
    let peerSender: PeerSender
    let linkProber: FailedLinkProber
    let formatLevels: FormatLevelManager

    init(services: RequestServices, process: ProcessResources) {
        validator = PeerValidator(
            environment: services.environment, core: services.core, responder: services.responder)
        injector = process.faultControl.map {
            FaultInjector(
                environment: services.environment, core: services.core, peerChannel: process.peerChannel,
                control: $0)
        }
        peerSender = PeerSender(
            environment: services.environment, core: services.core, transport: services.transport,
            metrics: services.metrics, peerChannel: process.peerChannel, lagTracker: services.lagTracker,
            clocks: services.clocks, explainer: services.explainer, injector: injector)
        linkProber = FailedLinkProber(
            environment: services.environment, core: services.core, probe: peerSender.greet)
        formatLevels = FormatLevelManager(
            environment: services.environment, core: services.core, submitter: services.submitter,
            persistedLevel: process.persistedLevel)
    }
}

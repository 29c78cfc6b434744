/// Wires the components that send to peers.
struct NetworkComponents {
    let injector: FaultInjector?
    let validator: PeerValidator
    let peerSender: PeerSender
    let linkProber: FailedLinkProber
    let formatLevels: FormatLevelManager

    init(services: RequestServices, resources: ReplicaResources) {
        validator = PeerValidator(services: services)
        injector = resources.faultControl.map {
            FaultInjector(services: services, control: $0)
        }
        peerSender = PeerSender(services: services, injector: injector)
        linkProber = FailedLinkProber(
            environment: services.environment, core: services.core, probe: peerSender.greet)
        formatLevels = FormatLevelManager(services: services, persistedLevel: resources.persistedLevel)
    }
}

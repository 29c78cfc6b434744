/// Wires the components that send to peers.
package struct NetworkComponents {
    package let injector: FaultInjector?
    package let validator: PeerValidator
    package let peerSender: PeerSender
    let linkProber: FailedLinkProber
    package let formatLevels: FormatLevelManager

    package init(services: RequestServices, resources: ReplicaResources) {
        validator = PeerValidator(services: services)
        injector = resources.faultControl.map {
            FaultInjector(services: services, control: $0)
        }
        peerSender = PeerSender(services: services, injector: injector, validator: validator)
        linkProber = FailedLinkProber(
            environment: services.environment, core: services.core, probe: peerSender.greet)
        formatLevels = FormatLevelManager(services: services, persistedLevel: resources.persistedLevel)
    }
}

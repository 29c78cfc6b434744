import NodeServices

/// Wires the components that send to peers.
package struct NetworkComponents {
    package let injector: FaultInjector?
    package let validator: PeerValidator
    package let peerSender: PeerSender
    let linkProber: FailedLinkProber
    package let formatLevels: FormatLevelManager

    package init(base: BaseComponents, resources: ReplicaResources) {
        validator = PeerValidator(
            core: base.core, gate: base.gate, responder: base.responder, submitter: base.submitter)
        injector = resources.faultControl.map {
            FaultInjector(core: base.core, peerChannel: base.peerChannel, control: $0)
        }
        peerSender = PeerSender(
            core: base.core, transport: base.transport, peerChannel: base.peerChannel, clocks: base.clocks,
            injector: injector, validator: validator,
            observers: PeerSender.Observers(
                metrics: base.metrics, health: base.health, explainer: base.explainer))
        linkProber = FailedLinkProber(
            environment: base.environment, core: base.core, probe: peerSender.greet)
        formatLevels = FormatLevelManager(
            core: base.core, submitter: base.submitter, workers: base.shared.workers,
            persistedLevel: resources.persistedLevel)
    }
}

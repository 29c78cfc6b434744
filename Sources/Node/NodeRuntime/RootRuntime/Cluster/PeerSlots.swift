import NodeServices
import NodeSettings
import ReplicaRuntime

/// Ensures that every peer can connect while clients use all of their connections.
final class PeerSlots: EnvironmentAccess {
    let environment: NodeEnvironment
    private let http: HTTPTransport
    private var hasWarned = false

    init(environment: NodeEnvironment, http: HTTPTransport) {
        self.environment = environment
        self.http = http
        reserve()
    }

    func reserve() {
        let spare: Int = configuration.sparePeerConnections
        let peers: Int = memberList.peers.count
        http.setReservedSlots(DescriptorBudget.reservedSlots(peers: peers, spare: spare))
        let supported = DescriptorBudget.supportedPeers(spare: spare)
        guard peers > supported, !hasWarned else { return }
        hasWarned = true
        report(
            .warning(
                "the limit on open files leaves room for connections to \(supported) peers, but there are "
                    + "\(peers), which can cause needless elections: raise `ulimit -Hn` or lower "
                    + "--max-connections"))
    }
}

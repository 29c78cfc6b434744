import Platform
package import Store

/// The networks to which health checks may connect.
public struct CheckNetworks: Sendable {
    private var networks: [IPNetwork] = []

    /// Allows no network.
    init() {}

    /// Parses the values of `--check-networks`.
    public init(_ texts: [String]) throws(StartError) {
        for text in texts {
            guard let network = IPNetwork(text) else {
                throw .usage("--check-networks takes networks such as 10.0.0.0/8 or fd00::/8, not '\(text)'")
            }
            networks.append(network)
        }
    }

    package var isEmpty: Bool { networks.isEmpty }

    package func allows(_ address: [UInt8]) -> Bool { networks.contains { $0.contains(address) } }

    /// Returns why a check that the action adds could never run. This only gives an early error: the
    /// networks are enforced when a probe connects.
    package func refusal(of action: any Action, on node: String) -> String? {
        let checks =
            (action as? RegisterInstance)?.instance.checks ?? (action as? PutCheck).map { [$0.check] }
        for check in checks ?? [] where check.definition.isActive {
            if isEmpty {
                return "HTTP, TCP and gRPC checks are disabled on \(node): "
                    + "start the nodes with --check-networks"
            }
            if let host = CheckTarget.host(of: check.definition), parseIPAddress(host).map(allows) == false {
                return "checks may not connect to \(host), which is not in --check-networks on \(node)"
            }
        }
        return nil
    }
}

// A node without authentication or required client certificates serves only its own machine, unless it has
// `--allow-insecure`.

import Platform
import Security

extension NodeConfiguration {
    /// Whether the node admits no client until it has enabled authentication.
    package var enablesAuthentication: Bool { rootPassword != nil || keepsAuthentication }

    /// The listen addresses that other machines may reach. Blocks on the resolver if one has a host name.
    package var exposedAddresses: [String] {
        let ports: [String] = (etcdPorts + consulPorts).map(\.listen) + (dnsPort.map { [$0.listen] } ?? [])
        return ([listen] + ports).filter {
            (try? SocketAddress.resolve($0))?.allSatisfy(\.isLoopback) != true
        }
    }

    /// Whether only authentication lets the node serve other machines.
    package var needsAuthentication: Bool { !allowsInsecure && tls?.clientAuthorities == nil }

    /// Why the node must not be part of a cluster without authentication; nil if it may.
    package var exposureRisk: String? {
        guard needsAuthentication, !enablesAuthentication, let address = exposedAddresses.first else {
            return nil
        }
        return "any machine that reaches \(address) would have full access"
    }

    /// Why the node must not bootstrap a cluster, and the remedies; nil if it may.
    package var bootstrapRisk: String? {
        exposureRisk.map {
            "a new cluster has no authentication, so \($0): secure it with --secret-file (see parley secret "
                + "--help), listen on 127.0.0.1, or accept that with --allow-insecure (PARLEY_ALLOW_INSECURE)"
        }
    }
}

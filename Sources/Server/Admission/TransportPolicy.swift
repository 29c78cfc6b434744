/// What a connection shows about its client.
package struct ClientInfo: Sendable {
    package let address: String
    package let isEncrypted: Bool
    /// The name in the client's verified certificate.
    package let certificateName: String?
    /// Whether the certificate is a node's. It then identifies no user, even one with the same name.
    package let isNode: Bool
    /// Whether the port was short of connections, so that this one must not be kept busy on purpose.
    package let isScarce: Bool

    package init(
        address: String, isEncrypted: Bool = false, certificateName: String? = nil, isNode: Bool = false,
        isScarce: Bool = false
    ) {
        self.address = address
        self.isEncrypted = isEncrypted
        self.certificateName = certificateName
        self.isNode = isNode
        self.isScarce = isScarce
    }
}

/// What all ports require of a client's connection.
package struct TransportPolicy: Sendable {
    package enum Violation: Sendable {
        case unencrypted, noCertificate
        /// The client has no certificate, and the node does not know yet whether it needs one.
        case undecided

        package var explanation: String {
            switch self {
            case .unencrypted: "The node was started with --tls-cert, and the request did not use TLS."
            case .noCertificate:
                "The node was started with --tls-client-ca, and the client presented no certificate. Pass "
                    + "--client-cert and --client-key to parley, or --cert and --key to curl."
            case .undecided: "The node has not caught up with a leader since its start."
            }
        }
    }

    package let requiresEncryption: Bool
    /// Applies only while authentication is off. After that, a token or a password is as good.
    private let requiresCertificate: Bool

    package init(requiresEncryption: Bool = false, requiresCertificate: Bool = false) {
        self.requiresEncryption = requiresEncryption
        self.requiresCertificate = requiresCertificate
    }

    package func violation(
        isEncrypted: Bool, hasCertificate: Bool, isAuthEnabled: @autoclosure () -> Bool?
    ) -> Violation? {
        if requiresEncryption, !isEncrypted { return .unencrypted }
        guard requiresCertificate, !hasCertificate else { return nil }
        guard let isAuthEnabled = isAuthEnabled() else { return .undecided }
        return isAuthEnabled ? nil : .noCertificate
    }
}

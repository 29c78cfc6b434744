package import Primitives

/// What a connection shows about its client.
package struct ClientInfo: Sendable {
    package let address: String
    package let isEncrypted: Bool
    /// The name in the client's verified certificate.
    package let certificateName: String?
    package let certificateIssuedAt: WallTime?
    /// Whether the certificate is a node's. It then identifies no user, even one with the same name.
    package let isNode: Bool
    /// Whether the port was short of connections, so that this one must not be kept busy on purpose.
    package let isScarce: Bool
    /// Whether the connection comes from another machine.
    package let isRemote: Bool

    package init(
        address: String, isEncrypted: Bool = false, certificateName: String? = nil,
        certificateIssuedAt: WallTime? = nil, isNode: Bool = false,
        isScarce: Bool = false, isRemote: Bool = false
    ) {
        self.address = address
        self.isEncrypted = isEncrypted
        self.certificateName = certificateName
        self.certificateIssuedAt = certificateIssuedAt
        self.isNode = isNode
        self.isScarce = isScarce
        self.isRemote = isRemote
    }
}

/// What all ports require of a client's connection.
package struct TransportPolicy: Sendable {
    package enum Violation: Sendable {
        case unencrypted, noCertificate, remote
        /// The client needs authentication to be enabled, and the node does not know yet whether it is.
        case undecided

        package var explanation: String {
            switch self {
            case .unencrypted: "The node requires TLS: use https:// in its URL."
            case .noCertificate:
                "The node was started with --tls-client-ca, and the client presented no certificate. Pass "
                    + "--client-cert and --client-key to parley, or --cert and --key to curl."
            case .remote:
                "Authentication is off, so the node serves only its own machine. Enable authentication "
                    + "there, or start the node with --allow-insecure."
            case .undecided: "The node has not caught up with a leader since its start."
            }
        }
    }

    package let requiresEncryption: Bool
    /// Applies only while authentication is off. After that, a token or a password is as good.
    private let requiresCertificate: Bool

    /// Whether other machines are served only while authentication is enabled.
    package let isConfined: Bool

    package init(
        requiresEncryption: Bool = false, requiresCertificate: Bool = false, isConfined: Bool = false
    ) {
        self.requiresEncryption = requiresEncryption
        self.requiresCertificate = requiresCertificate
        self.isConfined = isConfined
    }

    package func violation(
        isEncrypted: Bool, hasCertificate: Bool, isRemote: Bool, isAuthEnabled: @autoclosure () -> Bool?
    ) -> Violation? {
        if requiresEncryption, !isEncrypted { return .unencrypted }
        let lacksCertificate: Bool = requiresCertificate && !hasCertificate
        guard lacksCertificate || isConfined && isRemote else { return nil }
        guard let isAuthEnabled = isAuthEnabled() else { return .undecided }
        return isAuthEnabled ? nil : lacksCertificate ? .noCertificate : .remote
    }
}

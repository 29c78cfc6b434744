/// The identity in a verified client certificate: a node or a user.
public struct ClientCertificate: Sendable, Hashable {
    /// The certificate's common name, which for a user is the user name. If a node's certificate has no
    /// common name, its first subject alternative name is used.
    public let name: String
    /// Whether the certificate identifies a node. A node's certificate is issued by a node CA and has one of
    /// ``TLSFiles/peerNames`` or, if none are configured, the organizational unit ``nodeUnit``. If false, a
    /// client CA issued the certificate.
    public let isNode: Bool

    /// The organizational unit of nodes.
    public static var nodeUnit: String { "parley-node" }

    /// Creates an identity.
    public init(name: String, isNode: Bool) { (self.name, self.isNode) = (name, isNode) }
}

/// The identity in a verified client certificate: a node or a user.
public struct ClientCertificate: Sendable, Hashable {
    /// The certificate's common name, which for a user is the user name. If a node's certificate has no
    /// common name, its first subject alternative name is used.
    public let name: String
    /// Whether the certificate identifies a node rather than a user. A node's certificate is issued by a node
    /// CA, and has a name in ``TLSFiles/peerNames`` (or, if that list is empty, the organizational unit
    /// ``nodeUnit``). A user's certificate is issued by a client CA.
    public let isNode: Bool

    /// The organizational unit (OU) that marks a certificate as a node's.
    public static var nodeUnit: String { "parley-node" }

    /// Creates an identity.
    public init(name: String, isNode: Bool) { (self.name, self.isNode) = (name, isNode) }
}

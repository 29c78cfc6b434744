/// The identity in a verified client certificate: a node or a user.
public struct ClientCertificate: Sendable, Hashable {
    /// The common name, which is a user's name. A node without one has its first alternative name.
    public let name: String
    /// Whether a node authority issued the certificate, and it has one of ``TLSFiles/peerNames`` or, if there
    /// are none, the organizational unit ``nodeUnit``. Otherwise a client authority issued it.
    public let isNode: Bool

    /// The organizational unit of nodes.
    public static var nodeUnit: String { "parley-node" }

    /// Creates an identity.
    public init(name: String, isNode: Bool) { (self.name, self.isNode) = (name, isNode) }
}

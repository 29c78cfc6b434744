public import Primitives

/// The identity in a verified client certificate: a node or a user.
public struct ClientCertificate: Sendable, Hashable {
    /// The certificate's common name, which for a user is the user name. If a node's certificate has no
    /// common name, its first subject alternative name is used.
    public let name: String
    /// Whether the certificate identifies a node rather than a user. A node's certificate is issued by a node
    /// CA, and has a name in ``TLSFiles/peerNames`` (or, if that list is empty, the organizational unit
    /// ``nodeUnit``). A user's certificate is issued by a client CA.
    public let isNode: Bool
    /// Whether this is a node that got its certificate from a holder of the cluster's secret. The certificate
    /// outlasts the node's membership, so it is not enough for a peer.
    public internal(set) var needsPeerSecret: Bool = false
    /// When a user's certificate was issued; nil if that is unknown.
    public var issuedAt: WallTime?

    /// The organizational unit (OU) that marks a certificate as a node's.
    public static var nodeUnit: String { "parley-node" }
    /// The unit of the certificates that a holder of the cluster's secret issues to itself.
    static var holderUnit: String { "parley-secret" }
    /// The unit of a secret's authority.
    static var authorityUnit: String { "parley-cluster" }
    /// The ``name`` of a client or node that has proven that it holds the cluster's secret. No user or
    /// member can have this name.
    public static var secretHolder: String { "/secret" }

    /// Creates an identity.
    public init(name: String, isNode: Bool, issuedAt: WallTime? = nil) {
        self.name = name
        self.isNode = isNode
        self.issuedAt = issuedAt
    }
}

public import Primitives

/// The owner of a data directory, recorded in its identity file and in every log segment.
public struct DirectoryIdentity: Sendable, Equatable {
    /// The cluster.
    public var cluster: ClusterID
    package var node: NodeID
    /// The node's name; not empty, one line.
    public var nodeName: String
    /// The consensus group.
    public var group: GroupID
    /// A random number, hidden from clients, that seeds the log's record checksums. It keeps a client's
    /// payload from being mistaken for a log record during recovery.
    public var salt: UInt32

    /// Creates an identity.
    public init(cluster: ClusterID, node: NodeID, nodeName: String, group: GroupID, salt: UInt32) {
        self.cluster = cluster
        self.node = node
        self.nodeName = nodeName
        self.group = group
        self.salt = salt
    }
}

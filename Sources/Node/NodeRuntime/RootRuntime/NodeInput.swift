import NodeServices
import NodeSettings
import Platform
import Primitives

/// A message to the event loop from a thread that serves the whole node.
enum NodeInput: Sendable {
    /// Discovery has found a running cluster. This empty node must restart to enter it under another node ID.
    case clusterFound
    /// The `host:port` in a peer's URL resolves to these addresses.
    case addresses(NodeID, [SocketAddress])
    /// The host name in a peer's URL was looked up.
    case lookup(NodeID, index: String, duration: Instant.TimeAmount, isFound: Bool)
    /// Files with certificates or keys have changed.
    case secrets(SecretReloader.Event)
    /// The audit log has failed, recovered or been reopened.
    case audit(NodeLogEvent)
}

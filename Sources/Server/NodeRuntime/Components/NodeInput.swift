import API
import Admission
import BackupStorage
import Clocks
import Consensus
import Diagnostics
import DiskIO
import FaultInjection
import Gossip
import HTTP
import HTTPServer
import Links
import NodeCore
import PeerTransport
import Platform
import Primitives
import Replication
import Store
import TLS
import Telemetry
import WAL
import Watches
import Workers

/// A message to the event loop from a thread that serves the whole node.
enum NodeInput: Sendable {
    /// Discovery has found a running cluster. This empty node must restart to enter it under another node ID.
    case clusterFound
    /// The `host:port` in a peer's URL resolves to these addresses.
    case addresses(NodeID, authority: String, [SocketAddress])
    /// The host name in a peer's URL was looked up.
    case lookup(NodeID, index: String, duration: Instant.TimeAmount, isFound: Bool)
    /// A password was hashed.
    case password(PasswordResult)
    /// Files with certificates or keys have changed.
    case secrets(SecretReloader.Event)
    /// The audit log has failed, recovered or been reopened.
    case audit(NodeLogEvent)
}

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

/// The path and rotation settings of a node's audit log.
public struct AuditLog: Sendable {
    /// The path of the file.
    public let path: String
    /// The size in bytes at which the file is rotated.
    public let maxBytes: Int
    /// The number of rotated files to keep. The suffix `.1` marks the newest.
    public let maxRotatedFiles: Int

    /// Creates the settings for an audit log at `path`.
    public init(path: String, maxBytes: Int = 64 << 20, maxRotatedFiles: Int = 4) {
        (self.path, self.maxBytes, self.maxRotatedFiles) = (path, maxBytes, maxRotatedFiles)
    }
}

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

/// The sockets, files and thread queues of the process that the replicas of namespaces do not use.
struct ProcessResources {
    let shared: SharedServices
    let http: HTTPTransport
    let mailbox: Mailbox<NodeInput>
    /// The part of the root replica's `peerChannel` that the event loop drives.
    let inlineTransport: InlinePeerTransport
    let resolver: DNSResolver
    let passwordQueue: Mailbox<PasswordJob?>
    var secretFiles: SecretReloader?
    var etcdSockets: [APISocket] = []
    var consulSockets: [APISocket] = []

    init(
        shared: SharedServices, http: HTTPTransport, mailbox: Mailbox<NodeInput>,
        inlineTransport: InlinePeerTransport, resolver: DNSResolver, passwordQueue: Mailbox<PasswordJob?>
    ) {
        self.shared = shared
        self.http = http
        self.mailbox = mailbox
        self.inlineTransport = inlineTransport
        self.resolver = resolver
        self.passwordQueue = passwordQueue
    }
}

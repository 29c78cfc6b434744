import NodeServices
import Platform
import Transport

/// The sockets, files and thread queues of the process that the replicas of namespaces do not use.
struct ProcessResources {
    let shared: SharedServices
    let main: MainLoopServices
    let http: HTTPTransport
    let mailbox: Mailbox<NodeInput>
    let peers: PeerClient
    let resolver: DNSResolver
    let ioThreads: IOThreadPool
    var secretFiles: SecretReloader?
    var etcdSockets: [APISocket] = []
    var consulSockets: [APISocket] = []
}

package import HTTPServer
package import NodeServices
package import PeerAuthentication
package import PeerTransport
package import Platform

/// The sockets, files and thread queues of the process that the replicas of namespaces do not use.
package struct ProcessResources {
    package let shared: SharedServices
    package let http: HTTPTransport
    let mailbox: Mailbox<NodeInput>
    package let peers: PeerClient
    let resolver: DNSResolver
    package let ioThreads: IOThreadPool
    package var secretFiles: SecretReloader?
    package var etcdSockets: [APISocket] = []
    package var consulSockets: [APISocket] = []

    package init(
        shared: SharedServices, http: HTTPTransport, mailbox: Mailbox<NodeInput>,
        peers: PeerClient, resolver: DNSResolver, ioThreads: IOThreadPool
    ) {
        self.shared = shared
        self.http = http
        self.mailbox = mailbox
        self.peers = peers
        self.resolver = resolver
        self.ioThreads = ioThreads
    }
}

import API
import NodeServices
import Platform
import ReplicaRuntime
import Transport

/// Starts the node's etcd ports, each on the event loop of its replica.
func openEtcdPorts(
    _ sockets: [APISocket], namespaces: NamespaceComponents, on poller: borrowing Poller
)
    throws(SystemError)
{
    let root: RootReplica = namespaces.root
    let tokens: EtcdTokens = EtcdTokens(root: root)
    for socket in sockets {
        let url: String = root.announce(socket, of: "etcd")
        try namespaces.ports.open(socket.settings, on: poller) {
            [api = root.responder.api, pool = root.process.ioThreads] context, poller in
            try socket.server.register(with: poller)
            let listener: EtcdListener = EtcdListener(socket, at: url, api: api, tokens: tokens, in: context)
            try listener.transport.distributeConnections(over: pool, on: poller)
            return listener
        }
    }
}

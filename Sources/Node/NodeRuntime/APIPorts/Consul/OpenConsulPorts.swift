import API
import NodeServices
import NodeSettings
import Platform
import ReplicaRuntime
import Transport

/// Starts the node's Consul ports, each on the event loop of its replica.
func openConsulPorts(
    _ sockets: [APISocket], namespaces: NamespaceComponents, on poller: borrowing Poller
)
    throws(SystemError)
{
    let root: RootReplica = namespaces.root
    if !sockets.isEmpty { root.services.metrics.enableConsul() }
    for socket in sockets {
        root.announce(socket, of: "Consul")
        try namespaces.ports.open(socket.settings, on: poller) {
            [api = root.responder.api, pool = root.process.ioThreads] context, poller in
            let datacenter: String = context.configuration.consulDatacenter
            try socket.server.register(with: poller)
            try socket.server.distributeConnections(
                over: pool, on: poller, parse: { ParsedConsulRequest($0, datacenter: datacenter) })
            return ConsulListener(socket, api: api, in: context)
        }
    }
}

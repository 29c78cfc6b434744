import API
import NodeServices
import NodeSettings
import Platform
import ReplicaRuntime
import Transport

/// Starts the node's Consul ports, each on the event loop of its replica.
func openConsulPorts(
    _ sockets: [APISocket], in ports: PortHost, api: HTTPAPI, threads: IOThreadPool,
    on poller: borrowing Poller
)
    throws(SystemError)
{
    for socket in sockets {
        ports.announce(socket, of: "Consul")
        try ports.open(socket.settings, on: poller) { context, poller in
            let datacenter: String = context.configuration.consulDatacenter
            try socket.server.register(with: poller)
            try socket.server.distributeConnections(
                over: threads, on: poller, parse: { ParsedConsulRequest($0, datacenter: datacenter) })
            return ConsulListener(socket, api: api, in: context)
        }
    }
}

import API
import NodeServices
import Platform
import ReplicaRuntime
import Transport

/// Starts the node's etcd ports, each on the event loop of its replica.
func openEtcdPorts(
    _ sockets: [APISocket], in ports: PortHost, api: HTTPAPI, tokens: EtcdTokens, threads: IOThreadPool,
    on poller: borrowing Poller
)
    throws(SystemError)
{
    for socket in sockets {
        let url: String = ports.announce(socket, of: "etcd")
        try ports.open(socket.settings, on: poller) { context, poller in
            try socket.server.register(with: poller)
            let listener: EtcdListener = EtcdListener(socket, at: url, api: api, tokens: tokens, in: context)
            try listener.transport.distributeConnections(over: threads, on: poller)
            return listener
        }
    }
}

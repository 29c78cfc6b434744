import Primitives
import ReplicaRuntime
import Transport

/// Sends the root replica's requests at once, so that rendering responses does not delay them.
final class RootPeerChannel: PeerChannel {
    let transport: GroupTransport
    private let client: PeerClient

    init(client: PeerClient, headers: [String]) {
        self.client = client
        transport = GroupTransport(group: .first, client: client)
        transport.perform(.setHeaders(headers: headers))
    }

    func post(_ command: PeerCommand) -> Bool {
        transport.perform(command)
        client.flush()
        return true
    }
}

import API
import HTTP
import NodeServices
import NodeSettings
import Store
import Testing
import Transport

@testable import Security

/// Whom a node without data accepts as a peer.
@Suite struct SecretPeerTests {
    private var configuration: NodeConfiguration = NodeConfiguration(
        name: "n1", listen: "127.0.0.1:7071", dataDirectory: "data", members: [])

    private func admits(
        _ gate: ConnectionGate, _ certificate: ClientCertificate?,
        _ headers: [(name: String, value: String)] = []
    ) -> Bool {
        var connection: ConnectionInfo = ConnectionInfo(address: "127.0.0.1")
        (connection.isEncrypted, connection.certificate) = (true, certificate)
        let fields: [(String, String)] = [("Host", "127.0.0.1")] + headers.map { ($0.name, $0.value) }
        let request: Request = Request(method: .post, target: "/peer/messages", fields: fields)
        return gate.rejection(of: request, from: connection) == nil
    }

    @Test func `a node with a root password rejects a stranger on its own machine`() throws {
        var closed: NodeConfiguration = configuration
        closed.rootPassword = Redacted(Array("correct-horse".utf8))
        #expect(admits(ConnectionGate(configuration, try PeerKeyring(name: "n1", keys: [])), nil))
        #expect(!admits(ConnectionGate(closed, try PeerKeyring(name: "n1", keys: [])), nil))
    }

    @Test func `an issued certificate and the peer secret are enough only together`() throws {
        let secret: ClusterSecret = try ClusterSecret(Array(ClusterSecret.generate().utf8), source: "")
        var secured: NodeConfiguration = configuration
        secured.tls = TLSFiles(
            cluster: try ClusterCertificate(
                try secret.makeNodeKeyPair(name: "n1", hosts: ["n1"]), authorities: secret.authorities))
        let keyring: PeerKeyring = try PeerKeyring(name: "n1", keys: [])
        let gate: ConnectionGate = ConnectionGate(secured, keyring)
        var issued: ClientCertificate = ClientCertificate(name: "h1", isNode: true)
        issued.needsPeerSecret = true
        #expect(admits(gate, ClientCertificate(name: ClientCertificate.secretHolder, isNode: true)))
        #expect(!admits(gate, ClientCertificate(name: ClientCertificate.secretHolder, isNode: false)))
        #expect(!admits(gate, nil) && !admits(gate, issued))
        keyring.generate(isConfidential: true)
        #expect(admits(gate, issued, keyring.headers))
        #expect(!admits(gate, issued) && !admits(gate, nil, keyring.headers))
    }
}

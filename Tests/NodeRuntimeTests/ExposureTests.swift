import API
import Diagnostics
import HTTP
import NodeServices
import Security
import Testing
import Transport

@testable import NodeSettings

@Suite struct ExposureTests {
    private var configuration: NodeConfiguration = NodeConfiguration(
        name: "n1", listen: ":7071", dataDirectory: "data",
        members: [("n1", "http://n1.example:7071"), ("n2", "http://n2.example:7071")])

    private func makeGate(_ configuration: NodeConfiguration, auth: Bool?) throws -> ConnectionGate {
        let gate: ConnectionGate = ConnectionGate(
            configuration, try PeerKeyring(name: "n1", keys: []))
        gate.setAuthentication(enabled: auth)
        return gate
    }

    private func code(
        _ gate: ConnectionGate, _ path: String, host: String = "192.0.2.1:7071", isRemote: Bool = false
    ) -> ProblemCode? {
        var connection: ConnectionInfo = ConnectionInfo(address: "192.0.2.2")
        connection.isRemote = isRemote
        let request: Request = Request(method: .get, target: path, fields: [("Host", host)])
        return gate.rejection(of: request, from: connection)?.problem
    }

    @Test(arguments: [
        ("127.0.0.1:1", false), ("127.0.1.1:1", false), ("[::1]:1", false), (":1", true), ("*:1", true),
        ("0.0.0.0:1", true), ("[::]:1", true), ("192.0.2.1:1", true),
    ])
    func `each port beyond loopback keeps an open node from bootstrapping`(address: String, isExposed: Bool)
        throws
    {
        var base: NodeConfiguration = configuration
        base.listen = "127.0.0.1:7071"
        var all: [NodeConfiguration] = [base, base, base, base]
        all[0].listen = address
        all[1].etcdPorts = try APIPort.parse(["orders=\(address)"], option: "--listen-etcd")
        all[2].consulPorts = try APIPort.parse([address], option: "--listen-consul")
        all[3].dnsPort = try DNSPort(listen: address, domains: [], published: [], maxLag: nil)
        for var node in all {
            #expect((node.bootstrapRisk != nil) == isExposed)
            node.allowsInsecure = true
            #expect(node.bootstrapRisk == nil)
        }
    }

    @Test func `TLS protects a node only with client certificates`() {
        var node: NodeConfiguration = configuration
        node.tls = TLSFiles(certificate: "n1.crt", key: "n1.key")
        #expect(node.bootstrapRisk != nil)
        node.tls?.clientAuthorities = "ca.crt"
        #expect(node.bootstrapRisk == nil)
    }

    @Test func `another machine is a client only with authentication, and never a peer without proof`() throws
    {
        let cases: [(Bool?, ProblemCode?)] = [(true, nil), (false, .localOnly), (nil, .noLeader)]
        for (auth, expected) in cases {
            let gate: ConnectionGate = try makeGate(configuration, auth: auth)
            #expect(code(gate, "/kv/a", isRemote: true) == expected)
            #expect(code(gate, "/peer/checkpoint", isRemote: true) == .unprovenPeer)
            #expect(code(gate, "/readyz", isRemote: true) == nil)
            #expect(code(gate, "/kv/a") == nil)
            #expect(gate.exposure == (auth == false ? .servesNobody : nil))
        }
    }

    @Test func `the option serves other machines, but no foreign name`() throws {
        var node: NodeConfiguration = configuration
        node.allowsInsecure = true
        let gate: ConnectionGate = try makeGate(node, auth: false)
        #expect(code(gate, "/kv/a", isRemote: true) == nil)
        #expect(code(gate, "/peer/checkpoint", isRemote: true) == nil)
        #expect(code(gate, "/kv/a", host: "page.test") == .misdirectedHost)
        #expect(code(gate, "/peer/checkpoint", host: "page.test") == .unprovenPeer)
        #expect(gate.exposure == .servesAnyone)
        #expect(try makeGate(node, auth: true).exposure == .servesUsers)
    }

    @Test(arguments: [
        ("n2.example:7070", true), ("N1.example.", true), ("n1", true), ("localhost:7070", true),
        ("127.0.0.1:7070", true), ("[::1]:7070", true), ("", true), ("evil.example", false),
        ("127.0.0.1.evil.example", false), ("localhost.evil.example:7070", false),
    ])
    func `a foreign Host needs authentication, and no allowlist`(host: String, isOwn: Bool) throws {
        let expected: ProblemCode? = isOwn ? nil : .misdirectedHost
        #expect(code(try makeGate(configuration, auth: false), "/version", host: host) == expected)
        #expect(code(try makeGate(configuration, auth: true), "/version", host: host) == nil)
        var node: NodeConfiguration = configuration
        node.allowHosts = ["db.internal"]
        let gate: ConnectionGate = try makeGate(node, auth: true)
        #expect(code(gate, "/version", host: host) == expected)
        #expect(code(gate, "/version", host: "DB.internal:1") == nil)
    }
}

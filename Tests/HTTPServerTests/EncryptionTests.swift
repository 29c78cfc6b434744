import Curl
import Glibc
import HTTP
import Platform
import Primitives
import Security
import Testing
import Transport

/// A directory with an authority's certificates, as `parley certs` writes them.
private final class Certificates {
    let directory: String
    let authority: CertificateAuthority

    init() throws {
        var template = Array("/tmp/parley-tls.XXXXXX".utf8CString)
        directory = mkdtemp(&template).map { String(cString: $0) } ?? ""
        authority = try CertificateAuthority(named: "test", days: 10)
        try write(authority.keyPair, as: "ca")
        try make(.node(name: "n1", hosts: ["127.0.0.1", "localhost"]), as: "n1")
    }

    deinit {
        for name in (try? Files.list(directory)) ?? [] { unlink("\(directory)/\(name)") }
        rmdir(directory)
    }

    func make(_ holder: CertificateAuthority.Subject, as name: String, days: Int = 1) throws {
        try write(try authority.makeKeyPair(for: holder, days: days), as: name)
    }

    func write(_ pair: KeyPair, as name: String) throws {
        for (kind, bytes) in [("key", pair.key), ("crt", pair.certificate)] {
            let path = "\(directory)/\(name).\(kind)"
            unlink(path)
            let file = try Files.open(path, .create)
            let count = bytes.withUnsafeBytes { Glibc.write(file.number, $0.baseAddress, $0.count) }
            #expect(count == bytes.count)
        }
    }

    func secrets(asksClients: Bool = false) throws -> TLSCredentials {
        var files = TLSFiles(certificate: "\(directory)/n1.crt", key: "\(directory)/n1.key")
        if asksClients { files.clientAuthorities = "\(directory)/ca.crt" }
        return try TLSCredentials(files)
    }

    /// Returns a client that trusts the authority, and presents a certificate if `name` is set.
    func client(_ name: String? = nil) -> HTTPClient {
        var files = ClientFiles()
        files.authorities = "\(directory)/ca.crt"
        files.certificate = name.map { "\(directory)/\($0).crt" }
        files.key = name.map { "\(directory)/\($0).key" }
        return HTTPClient(files: files)
    }
}

@Suite(.serialized, .timeLimit(.minutes(1))) struct EncryptionTests {
    init() { SignalSource.ignoreBrokenPipes() }

    @Test func `one port serves both TLS and plaintext`() throws {
        let certificates = try Certificates()
        let server = try TestServer(secrets: try certificates.secrets())
        var encrypted = certificates.client()
        for _ in 0..<3 {
            let response = try encrypted.perform(CurlRequest("GET", "https://\(server.address)/who"))
            #expect(response.text == "nobody true")
        }
        let plain = try Client(server)
        plain.send("GET /who HTTP/1.1\r\nHost: x\r\n\r\n")
        #expect(plain.expects("nobody false"))
        #expect(server.now.counters.accepted == 2)
    }

    @Test(arguments: ioThreadCounts)
    func `large bodies arrive intact in both directions`(ioThreads: Int) throws {
        let certificates = try Certificates()
        let server = try TestServer(secrets: try certificates.secrets(), ioThreads: ioThreads)
        var client = certificates.client()
        let body = (0..<900_000).map { UInt8(truncatingIfNeeded: $0 &* 31 >> 3) }
        let echo = try client.perform(CurlRequest("PUT", "https://\(server.address)/x", body: body))
        #expect(echo.body == body)
        let long = try client.perform(CurlRequest("GET", "https://\(server.address)/big?9000000"))
        #expect(long.body.count == 9_000_000 && long.body.allSatisfy { $0 == 120 })
        let poured = try client.perform(CurlRequest("GET", "https://\(server.address)/pour?3000000"))
        #expect(poured.body.count == 3_000_000)
    }

    @Test(arguments: ioThreadCounts)
    func `a client is identified by the name in its certificate`(ioThreads: Int) throws {
        let certificates = try Certificates()
        try certificates.make(.client(name: "alice"), as: "alice")
        let server = try TestServer(
            secrets: try certificates.secrets(asksClients: true), ioThreads: ioThreads)
        for (name, told) in [("alice", "alice true"), ("n1", "n1, a node true"), (nil, "nobody true")] {
            var client = certificates.client(name)
            #expect(try client.perform(CurlRequest("GET", "https://\(server.address)/who")).text == told)
        }
    }

    @Test func `expired and untrusted client certificates are rejected`() throws {
        let certificates = try Certificates()
        let others = try Certificates()
        try certificates.make(.client(name: "late"), as: "late", days: -1)
        try others.make(.client(name: "alice"), as: "alice")
        for kind in ["crt", "key"] {
            #expect(
                rename("\(others.directory)/alice.\(kind)", "\(certificates.directory)/foreign.\(kind)") == 0)
        }
        let server = try TestServer(secrets: try certificates.secrets(asksClients: true))
        for name in ["late", "foreign"] {
            var client = certificates.client(name)
            #expect(throws: CurlError.self, "\(name)") {
                try client.perform(CurlRequest("GET", "https://\(server.address)/who"))
            }
        }
        #expect(server.reaches { $0.counters.failedHandshakes == 2 && $0.openConnections == 0 })
        #expect(server.now.counters.requests == 0)
    }

    @Test func `a reloaded certificate applies only to new connections`() throws {
        let certificates = try Certificates()
        let secrets = try certificates.secrets()
        let server = try TestServer(secrets: secrets)
        var old = certificates.client()
        _ = try old.perform(CurlRequest("GET", "https://\(server.address)/who"))
        // The next certificate is not valid for this address.
        try certificates.make(.node(name: "n1", hosts: ["elsewhere.example"]), as: "n1")
        #expect(secrets.refresh().hasChanged)
        #expect(try old.perform(CurlRequest("GET", "https://\(server.address)/who")).text == "nobody true")
        var new = certificates.client()
        #expect(throws: CurlError.self) {
            try new.perform(CurlRequest("GET", "https://\(server.address)/who"))
        }
        unlink("\(certificates.directory)/n1.key")
        #expect(secrets.refresh().failure?.contains("n1.key: No such file") == true)
        #expect(try old.perform(CurlRequest("GET", "https://\(server.address)/who")).text == "nobody true")
    }

    @Test(arguments: ioThreadCounts)
    func `an open connection is closed when its client's CA is removed`(ioThreads: Int) throws {
        let (certificates, others) = (try Certificates(), try Certificates())
        try certificates.make(.client(name: "alice"), as: "alice")
        let secrets = try certificates.secrets(asksClients: true)
        let server = try TestServer(secrets: secrets, ioThreads: ioThreads)
        var alice = certificates.client("alice")
        var anonymous = certificates.client()
        #expect(try alice.perform(CurlRequest("GET", "https://\(server.address)/who")).text == "alice true")
        #expect(try anonymous.perform(CurlRequest("GET", "https://\(server.address)/who")).status == 200)
        try certificates.write(others.authority.keyPair, as: "ca")
        #expect(secrets.refresh().hasChanged)
        #expect(server.reaches { $0.openConnections == 1 })
        #expect(try anonymous.perform(CurlRequest("GET", "https://\(server.address)/who")).status == 200)
        #expect(throws: CurlError.self) {
            try alice.perform(CurlRequest("GET", "https://\(server.address)/who"))
        }
    }

    @Test func `the node CA authenticates only nodes, and the client CA only users`() throws {
        let (nodes, users) = (try Certificates(), try Certificates())
        try nodes.make(.client(name: "root"), as: "root")
        try nodes.write(try users.authority.makeKeyPair(for: .client(name: "alice"), days: 1), as: "alice")
        try nodes.write(
            try users.authority.makeKeyPair(for: .node(name: "n2", hosts: ["n2.test"]), days: 1), as: "n2")
        var files = TLSFiles(certificate: "\(nodes.directory)/n1.crt", key: "\(nodes.directory)/n1.key")
        (files.authorities, files.clientAuthorities) = (
            "\(nodes.directory)/ca.crt", "\(users.directory)/ca.crt"
        )
        let server = try TestServer(secrets: try TLSCredentials(files))
        for (name, identity) in [
            ("n1", "n1, a node"), ("alice", "alice"), ("root", "nobody"), ("n2", "nobody"),
        ] {
            var client = nodes.client(name)
            #expect(
                try client.perform(CurlRequest("GET", "https://\(server.address)/who")).text
                    == "\(identity) true")
        }
    }

    @Test(arguments: [
        ("n2", true), ("a.nodes.test", true), ("*.nodes.test", true), ("10.0.0.2", true), ("*.test", false),
        ("nodes.test", false), ("b.wild.test", false), ("10.0.0.3", false),
    ])
    func `peer names decide which certificates are nodes`(name: String, isNode: Bool) throws {
        let certificates = try Certificates()
        try certificates.make(
            .node(name: "n2", hosts: ["a.nodes.test", "*.wild.test", "10.0.0.2"]), as: "n2")
        var files = TLSFiles(
            certificate: "\(certificates.directory)/n1.crt", key: "\(certificates.directory)/n1.key")
        (files.authorities, files.peerNames) = ("\(certificates.directory)/ca.crt", [name])
        let server = try TestServer(secrets: try TLSCredentials(files))
        var client = certificates.client("n2")
        let text = try client.perform(CurlRequest("GET", "https://\(server.address)/who")).text
        #expect(text == (isNode ? "n2, a node true" : "nobody true"))
    }

    @Test func `warnings begin 14 days before a certificate or its authority expires`() throws {
        let certificates = try Certificates()
        defer { withExtendedLifetime(certificates) {} }
        let expiries = try certificates.secrets(asksClients: true).expiries
        #expect(expiries.map(\.kind) == [.certificate, .authority])
        #expect(expiries.allSatisfy { $0.time.milliseconds - $0.warningTime.milliseconds == 14 * 86_400_000 })
    }

    @Test func `a reload rejects a certificate that is worse than the current one`() throws {
        let (certificates, others) = (try Certificates(), try Certificates())
        let secrets = try certificates.secrets(asksClients: true)
        secrets.setMembership(url: "https://127.0.0.1:7071", hasPeers: true)
        let (before, localID) = (secrets.expiries, certificates.authority)
        let node = CertificateAuthority.Subject.node(name: "n1", hosts: ["127.0.0.1"])
        let good = try localID.makeKeyPair(for: node, days: 99)
        for (pair, reason) in [
            (try localID.makeKeyPair(for: node, days: -1), "expired"),
            (try others.authority.makeKeyPair(for: node, days: 2), "fails verification"),
            (try localID.makeKeyPair(for: .client(name: "n1"), days: 2), "serverAuth"),
            (try localID.makeKeyPair(for: .node(name: "n1", hosts: ["10.9.9.9"]), days: 2), "for 127.0.0.1"),
            (KeyPair(certificate: good.certificate, key: localID.keyPair.key), "mismatch"),
            (
                KeyPair(
                    certificate: good.certificate + localID.keyPair.certificate.prefix(99), key: good.key),
                "truncated"
            ),
        ] {
            try certificates.write(pair, as: "n1")
            let reload = secrets.refresh()
            #expect(!reload.hasChanged && reload.failure?.contains(reason) == true, "\(reload)")
            #expect(secrets.expiries == before)
        }
        try certificates.write(good, as: "n1")
        #expect(secrets.refresh().hasChanged && secrets.reloadFailure == nil)
        #expect(secrets.expiries.map(\.time) == [localID.expiry, localID.expiry])
    }

    @Test func `a node without peers accepts a certificate from another CA`() throws {
        let (certificates, others) = (try Certificates(), try Certificates())
        let secrets = try certificates.secrets(asksClients: true)
        secrets.setMembership(url: "https://localhost:7071", hasPeers: false)
        let pair = try others.authority.makeKeyPair(for: .node(name: "n1", hosts: ["localhost"]), days: 2)
        try certificates.write(pair, as: "n1")
        #expect(secrets.refresh().hasChanged && secrets.warnings(hasPeers: false).isEmpty)
    }

    @Test(arguments: [
        ("https://localhost", false), ("https://127.0.0.1:1", false), ("https://guessed.test:1", true),
        ("https://[::1]:1", true), ("http://127.0.0.1:1", true),
    ])
    func `a renewal must keep covering the node's URL`(url: String, isAccepted: Bool) throws {
        let certificates = try Certificates()
        let secrets = try certificates.secrets()
        secrets.setMembership(url: url, hasPeers: false)
        try certificates.make(.node(name: "n1", hosts: ["elsewhere.test"]), as: "n1")
        #expect(secrets.refresh().hasChanged == isAccepted)
        #expect(secrets.warnings(hasPeers: true).isEmpty)
    }

    @Test func `an expired extra certificate in the chain does not stop a renewal`() throws {
        let certificates = try Certificates()
        let (secrets, localID) = (try certificates.secrets(), certificates.authority)
        let pair = try localID.makeKeyPair(for: .node(name: "n1", hosts: ["127.0.0.1"]), days: 2)
        let extra = try localID.makeKeyPair(for: .client(name: "cross"), days: -1).certificate
        try certificates.write(KeyPair(certificate: pair.certificate + extra, key: pair.key), as: "n1")
        #expect(secrets.refresh().hasChanged && secrets.warnings(hasPeers: true).isEmpty)
    }

    @Test func `a reused connection with an outdated certificate is replaced without an error`() throws {
        let (certificates, others) = (try Certificates(), try Certificates())
        let secrets = try certificates.secrets()
        let server = try TestServer(secrets: secrets)
        var files = ClientFiles()
        files.authorities = "\(certificates.directory)/ca.crt"
        let trust = OutboundTLS(authorities: files.authorities, certificate: nil, key: nil)
        files.hooks = TLSHooks(
            hasAuthorities: true, hasIdentity: false, configure: { trust.configure($0) },
            recheck: { trust.recheck($0) })
        var client = HTTPClient(files: files)
        let call = CurlRequest("PUT", "https://\(server.address)/x", body: [1])
        #expect(try client.perform(call).body == [1])
        let pair = try others.authority.makeKeyPair(for: .node(name: "n1", hosts: ["127.0.0.1"]), days: 1)
        try certificates.write(pair, as: "n1")
        try certificates.write(others.authority.keyPair, as: "ca")
        #expect(secrets.refresh().hasChanged)
        usleep(1_100_000)  // The client checks its files once a second.
        #expect(try client.perform(call).body == [1])
        #expect(server.reaches { $0.counters.accepted == 2 && $0.counters.requests == 2 })
    }

    @Test func `the error names UTF-16 as the cause when libcurl cannot read a PEM file`() throws {
        let certificates = try Certificates()
        let server = try TestServer(secrets: try certificates.secrets())
        let pair = try certificates.authority.makeKeyPair(for: .client(name: "alice"), days: 1)
        let wide: [UInt8] = [0xff, 0xfe] + pair.certificate.flatMap { [$0, 0] }
        try certificates.write(KeyPair(certificate: wide, key: pair.key), as: "alice")
        var client = certificates.client("alice")
        let error = #expect(throws: CurlError.self) {
            try client.perform(CurlRequest("GET", "https://\(server.address)/who"))
        }
        #expect(error?.reason.contains("UTF-16") == true, "\(error?.reason ?? "")")
    }

    @Test func `PEM files load regardless of encoding, BOM and line endings`() throws {
        let certificates = try Certificates()
        let pair = try certificates.authority.makeKeyPair(for: .node(name: "n1", hosts: ["a"]), days: 1)
        let variants: [([UInt8]) -> [UInt8]] = [
            { [0xef, 0xbb, 0xbf] + $0 }, { $0.replacing([10], with: [13, 10]) },
            { $0.replacing([10], with: [13]) },
            { $0.replacing([10], with: [32, 10, 10, 9]) }, { $0.filter { $0 != 10 } },
            { [0xff, 0xfe] + $0.flatMap { [$0, 0] } }, { Array("Bag Attributes\n".utf8) + $0 },
        ]
        for save in variants {
            let chain = save(pair.certificate) + save(certificates.authority.keyPair.certificate)
            try certificates.write(KeyPair(certificate: chain, key: save(pair.key)), as: "n1")
            let secrets = try certificates.secrets(asksClients: true)
            #expect(secrets.problems(hasPeers: true).isEmpty)
            #expect(secrets.expiries.map(\.kind) == [.certificate, .intermediate, .authority])
        }
    }

    @Test func `a client rejected while still uploading receives the 413 response`() throws {
        let certificates = try Certificates()
        var limits = Limits()
        limits.body = 100_000
        let server = try TestServer(limits: limits, secrets: try certificates.secrets())
        var client = certificates.client()
        let body = [UInt8](repeating: 1, count: 4_000_000)
        for _ in 0..<20 {
            let response = try client.perform(CurlRequest("PUT", "https://\(server.address)/x", body: body))
            #expect(response.status == 413)
        }
    }

    @Test func `a stalled TLS handshake times out`() throws {
        let certificates = try Certificates()
        var limits = Limits()
        limits.headTimeout = .milliseconds(200)
        let server = try TestServer(limits: limits, secrets: try certificates.secrets())
        let client = try Client(server)
        _ = client.send([22, 3, 1])
        #expect(client.read { _ in false }.hasSuffix("|end"))
        #expect(server.reaches { $0.openConnections == 0 })
    }

    @Test func `stalled TLS handshakes do not block other clients`() throws {
        let certificates = try Certificates()
        var limits = Limits()
        limits.headTimeout = .seconds(600)
        let server = try TestServer(limits: limits, secrets: try certificates.secrets())
        let silent = try (0..<150).map { _ in try Client(server) }
        for client in silent { _ = client.send([22, 3, 1]) }
        #expect(server.reaches { $0.openConnections == silent.count })
        var client = certificates.client()
        #expect(try client.perform(CurlRequest("GET", "https://\(server.address)/who")).text == "nobody true")
        withExtendedLifetime(silent) {}
    }

    @Test(arguments: ioThreadCounts)
    func `bodies of many sizes arrive intact over one reused connection`(ioThreads: Int) throws {
        let certificates = try Certificates()
        let server = try TestServer(secrets: try certificates.secrets(), ioThreads: ioThreads)
        var client = certificates.client()
        let bytes = (0..<70_000).map { UInt8(truncatingIfNeeded: $0 &* 31 >> 3) }
        // Use sizes around the read-ahead limit, and sizes that span several records.
        for count in Array(1_750...2_050) + stride(from: 14_000, to: bytes.count, by: 1_499) {
            let body = Array(bytes[..<count])
            #expect(
                try client.perform(CurlRequest("PUT", "https://\(server.address)/x", body: body)).body == body
            )
        }
        #expect(server.now.counters.accepted == 1)
    }

    @Test func `the error names the unusable certificate or key file`() throws {
        let certificates = try Certificates()
        let directory = certificates.directory
        for (certificate, key, part) in [
            ("none.crt", "n1.key", "none.crt: No such file"), ("n1.key", "n1.key", "n1.key"),
            ("n1.crt", "ca.key", "ca.key: key values mismatch"), ("n1.crt", "n1.crt", "n1.crt"),
        ] {
            let files = TLSFiles(certificate: "\(directory)/\(certificate)", key: "\(directory)/\(key)")
            let error = #expect(throws: TLSError.self) { try TLSCredentials(files) }
            #expect(error?.description.contains(part) == true, "\(error?.description ?? "")")
        }
    }
}

extension CurlResponse {
    fileprivate var text: String { String(decoding: body, as: UTF8.self) }
}

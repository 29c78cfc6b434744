import Curl
import Glibc
import Platform
import Primitives
import Security
import Testing
import Transport

/// A node's secret file, and its credentials.
private final class SecretNode {
    let directory: String
    let cluster: ClusterCertificate
    let credentials: TLSCredentials

    /// With `own`, the node also has a certificate from that authority.
    init(_ secrets: [String], own: CertificateAuthority? = nil) throws {
        var template: [CChar] = Array("/tmp/parley-secret.XXXXXX".utf8CString)
        let directory: String = mkdtemp(&template).map { String(cString: $0) } ?? ""
        self.directory = directory
        try save(Array(secrets.joined(separator: "\n").utf8), to: directory + "/secret")
        cluster = try ClusterCertificate(secretFile: directory + "/secret", name: "n1", hosts: ["127.0.0.1"])
        var files: TLSFiles = TLSFiles(cluster: cluster)
        if let own {
            let pair: KeyPair = try own.makeKeyPair(for: .node(name: "n1", hosts: ["127.0.0.1"]), days: 1)
            try save(pair.certificate, to: directory + "/n1.crt")
            try save(pair.key, to: directory + "/n1.key")
            try save(own.keyPair.certificate, to: directory + "/ca.crt")
            (files.certificate, files.key) = (directory + "/n1.crt", directory + "/n1.key")
            files.clientAuthorities = directory + "/ca.crt"
        }
        credentials = try TLSCredentials(files)
    }

    deinit {
        for name in (try? Files.list(directory)) ?? [] { unlink("\(directory)/\(name)") }
        rmdir(directory)
    }

    func reload(_ secrets: [String]) throws -> TLSCredentials.Reload {
        try save(Array(secrets.joined(separator: "\n").utf8), to: directory + "/secret")
        return credentials.refresh()
    }

    /// Returns for whom the server takes a client with these authorities and this certificate.
    func identify(trusting authorities: [UInt8], _ pair: KeyPair? = nil) throws -> String {
        try save(authorities, to: directory + "/client-ca.crt")
        try save((pair?.certificate ?? []) + (pair?.key ?? []), to: directory + "/client.pem")
        var files: ClientFiles = ClientFiles()
        files.authorities = directory + "/client-ca.crt"
        let outbound: OutboundTLS = OutboundTLS(
            authorities: files.authorities, certificate: pair.map { _ in directory + "/client.pem" }, key: nil
        )
        files.hooks = TLSHooks(
            hasAuthorities: true, hasIdentity: true, configure: { outbound.configure($0) },
            recheck: { outbound.recheck($0) })
        let server: TestServer = try TestServer(secrets: credentials)
        var client: HTTPClient = HTTPClient(files: files)
        let request: CurlRequest = CurlRequest("GET", "https://\(server.address)/who")
        defer { server.stop() }
        do throws(CurlError) {
            return String(decoding: try client.perform(request).body, as: UTF8.self)
        } catch { return error.reason }
    }
}

private func save(_ bytes: [UInt8], to path: String) throws {
    unlink(path)
    let file = try Files.open(path, .create)
    try file.write(bytes, at: 0)
}

private func parse(_ text: String) throws(TLSError) -> ClusterSecret {
    try ClusterSecret(Array(text.utf8), source: "the file")
}

@Suite(.serialized, .timeLimit(.minutes(1))) struct ClusterSecretTests {
    private static let old: String =
        "parley-secret-1700000000000-000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f-"
        + "2d19d269"
    private let new: String = ClusterSecret.generate()

    init() { SignalSource.ignoreBrokenPipes() }

    /// The fingerprint was computed with another implementation. A change would split every cluster.
    @Test func `a secret always gives the same authority`() throws {
        let expected: String = "sha256:22b6037e5c860c722e930ed174fd54e4111f1b452a72a1584bd7f4ce82253dc4"
        let secret: ClusterSecret = try parse("\u{feff}\(Self.old)\r\n\r\n\(Self.old)\r\n")
        #expect(secret.fingerprints == [expected])
        #expect(
            try ClusterSecret.split(authorities: secret.authorities, source: "").map(\.fingerprint) == [
                expected
            ])
        #expect(try parse(new).fingerprints != [expected])
    }

    @Test func `a damaged secret is rejected, and never quoted`() {
        let mistyped: String = String(Self.old.map { $0 == "b" ? "c" : $0 })
        let five: String = (0..<5).map { _ in ClusterSecret.generate() }.joined(separator: "\n")
        let truncated: [String] = (0..<Self.old.count).map { String(Self.old.prefix($0)) }
        for text in truncated + [mistyped, "correct-horse", five, Self.old + "\n" + mistyped] {
            let error: TLSError? = #expect(throws: TLSError.self) { try parse(text) }
            #expect(error?.description.hasPrefix("cannot use the file: ") == true)
            #expect(error?.description.contains("0102") == false)
        }
    }

    @Test func `a certificate is due after ten days, and before its start`() throws {
        let node: SecretNode = try SecretNode([new])
        func isDue(afterHours hours: Int64) -> Bool {
            node.cluster.needsRenewal(
                at: WallTime(milliseconds: Clock.wallTime().milliseconds + hours * 3_600_000))
        }
        #expect(
            [-25, -23, 0, 239, 241, 87_600].map { isDue(afterHours: $0) } == [
                true, false, false, false, true, true,
            ])
        #expect(!node.credentials.refresh().hasChanged)
        #expect(node.credentials.warnings(hasPeers: true).isEmpty)
        node.cluster.isRemoved = true
        #expect(!isDue(afterHours: 241))
    }

    @Test func `a damaged file is reported, and changes nothing`() throws {
        let node: SecretNode = try SecretNode([new])
        let reload: TLSCredentials.Reload = try node.reload([String(new.dropLast())])
        #expect(!reload.hasChanged && reload.failure?.contains("truncated") == true)
        #expect(try node.identify(trusting: parse(new).authorities) == "nobody true")
        #expect(try node.reload([new]).failure == nil)
    }

    @Test func `the old secret works until its removal, and not beyond`() throws {
        let (before, after): (ClusterSecret, ClusterSecret) = (try parse(Self.old), try parse(new))
        let login: KeyPair = try before.makeAdministratorKeyPair(validFor: 60)
        let node: SecretNode = try SecretNode([Self.old])
        #expect(try node.identify(trusting: after.authorities).contains("another cluster secret"))
        for step in [[Self.old, new], [new, Self.old]] {
            #expect(try node.reload(step).hasChanged)
            #expect(try node.identify(trusting: before.authorities, login) == "/secret true")
            // The new authority must never vouch for the old one.
            #expect(try (node.identify(trusting: after.authorities) == "nobody true") == (step[0] == new))
        }
        #expect(try node.reload([new]).hasChanged)
        #expect(try node.identify(trusting: before.authorities).contains("another cluster secret"))
        #expect(try node.identify(trusting: after.authorities, login) == "nobody true")
    }

    @Test func `an issued certificate names a node, and an expired one nobody`() throws {
        let secret: ClusterSecret = try parse(new)
        let node: SecretNode = try SecretNode([new])
        let (key, publicKey) = try ClusterSecret.makeNodeKey()
        let issued: [UInt8] = try secret.issueCertificate(
            publicKey: publicKey, name: "h1", hosts: ["h1.example"])
        #expect(
            try node.identify(trusting: secret.authorities, KeyPair(certificate: issued, key: key))
                == "h1, a node true")
        let expired: KeyPair = try secret.makeAdministratorKeyPair(validFor: -60)
        #expect(try node.identify(trusting: secret.authorities, expired) == "nobody true")
    }

    @Test func `the operator's certificates work beside a secret, but can't claim it`() throws {
        let own: CertificateAuthority = try CertificateAuthority(named: "own", days: 10)
        let node: SecretNode = try SecretNode([new], own: own)
        for (name, told) in [("alice", "alice true"), (ClientCertificate.secretHolder, "nobody true")] {
            let pair: KeyPair = try own.makeKeyPair(for: .client(name: name), days: 1)
            #expect(try node.identify(trusting: own.keyPair.certificate, pair) == told)
        }
        let secret: ClusterSecret = try parse(new)
        let login: KeyPair = try secret.makeAdministratorKeyPair(validFor: 60)
        #expect(try node.identify(trusting: secret.authorities, login) == "/secret true")
    }
}

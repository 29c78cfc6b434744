import Testing

@testable import Security

struct AuthorityChainTests {
    private static func secret(_ lines: String...) throws -> ClusterSecret {
        try ClusterSecret(Array(lines.joined(separator: "\n").utf8), source: "the test's secret")
    }

    private let lines: [String]

    init() {
        var lines: [String] = []
        while lines.count < 3 {
            let line = ClusterSecret.generate()
            if line.split(separator: "-")[2] != lines.last?.split(separator: "-")[2] { lines.append(line) }
        }
        self.lines = lines
    }

    private func anchors(in pem: [UInt8], pinning line: String) throws -> Set<String> {
        let found = try AuthorityChain.anchors(in: pem, pinned: Self.secret(line).fingerprints)
        if found.isEmpty { return [] }
        return Set(try ClusterSecret.split(authorities: found, source: "the anchors").map(\.fingerprint))
    }

    @Test func `trust passes from an older CA to its successors, and never back`() throws {
        let history =
            try Self.secret(lines[1], lines[0]).succession() + Self.secret(lines[2], lines[1]).succession()
        let all = try Self.secret(lines[0], lines[1], lines[2]).fingerprints
        #expect(try anchors(in: history, pinning: lines[0]) == Set(all))
        #expect(try anchors(in: history, pinning: lines[2]) == [all[2]])
        #expect(try Self.secret(lines[0], lines[1]).succession().isEmpty)
    }

    @Test func `a CA is not trusted because it is offered beside the pinned one`() throws {
        let both = try Self.secret(lines[0], lines[1])
        #expect(try anchors(in: both.authorities, pinning: lines[0]) == [both.fingerprints[0]])
        #expect(try anchors(in: both.authorities, pinning: lines[2]).isEmpty)
    }

    @Test func `a node's certificate does not make its key a CA`() throws {
        let own = try Self.secret(lines[0])
        let (key, publicKey) = try ClusterSecret.makeNodeKey()
        let leaf = try own.issueCertificate(publicKey: publicKey, name: "n4", hosts: ["n4"])
        let privateKey = try PEM(key, source: "the key").privateKey()
        let root = try Certificate(for: privateKey, [("CN", "n4")], days: 1)
        try root.addAuthorityUsage()
        try root.sign(by: root, privateKey)
        #expect(try AuthorityChain.fingerprint(ofPublicKey: publicKey) == root.fingerprint)
        let offered = try own.authorities + leaf + root.pem()
        #expect(try anchors(in: offered, pinning: lines[0]) == Set(own.fingerprints))
    }
}

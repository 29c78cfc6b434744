import CLISupport
import Commands
import Glibc
import JSON
import Logging
import NodeSettings
import Platform
import Primitives
import Security

/// The key and the certificate of a host that has joined with a token, in the `tls` directory of its data.
struct HostCertificate: Sendable {
    private struct Issued {
        let certificate: [UInt8]
        let authorities: [UInt8]
        let issuers: [String]
    }

    private static let maxFileBytes: Int = 64 << 10
    private static let publicKeyStart: String = "-----BEGIN PUBLIC KEY-----"

    private let configuration: NodeConfiguration
    private let log: Logger
    private let directory: String
    /// The private key, followed by the public one.
    private let key: [UInt8]

    /// Whether a node with this data directory has got its certificate from the cluster.
    static func exists(in dataDirectory: String) -> Bool { access(dataDirectory + "/tls/ca.crt", F_OK) == 0 }

    /// Reads the node's key, or creates it. It is durable before the cluster learns of it.
    init(_ configuration: NodeConfiguration, _ log: Logger) throws(CommandFailure) {
        self.configuration = configuration
        self.log = log
        directory = configuration.dataDirectory + "/tls"
        // A key belongs to one member, so a node that replaces its own earlier attempt needs another.
        var isTaken: Bool = false
        if configuration.replaces != nil, !configuration.hasData {
            let url: [UInt8] = Array(try configuration.peerURLForJoining().utf8)
            isTaken = try Self.read("joined-url", in: directory) != url
        }
        if !isTaken, let saved = try Self.read("node.key", in: directory) {
            key = saved
            return
        }
        let pair: (key: [UInt8], publicKey: [UInt8]) = try Self.checked { () throws(TLSError) in
            try ClusterSecret.makeNodeKey()
        }
        key = pair.key + pair.publicKey
        try write(key, to: "node.key")
    }

    private var publicKey: String {
        let text: String = String(decoding: key, as: UTF8.self)
        return text.firstRange(of: Self.publicKeyStart).map { String(text[$0.lowerBound...]) } ?? ""
    }

    /// Returns the certificate to start with. Joins the cluster if the node is new, and waits for a renewal
    /// if the saved certificate is of no use.
    func load(token: JoinToken?, replacing old: String?) throws(CommandFailure) -> ClusterCertificate {
        let hasData: Bool = configuration.hasData
        let authorities: [UInt8]? = try Self.read("ca.crt", in: directory)
        if hasData, let authorities, let certificate = try Self.read("node.crt", in: directory),
            let saved = try? verified(certificate, authorities)
        {
            return saved
        }
        // The cluster must not get a member that can't listen at its URL.
        do throws(ListenError) {
            if !hasData { _ = try TCPListener(on: configuration.listen) }
        } catch { throw CommandFailure(.failure, error.description) }
        let pinned: [String] =
            try authorities.map { pem throws(CommandFailure) in
                try fingerprints(in: pem, source: directory + "/ca.crt")
            } ?? [token?.authority].compactMap(\.self)
        var mayHaveJoined: Bool = false
        let issued: Issued = try NodeConnection.first(
            of: try issuers(after: []), within: JoinToken.timeout,
            onWait: { log.warning("waiting for a certificate: \($0)") }
        ) { url throws(CommandFailure) in
            let node: NodeConnection = try NodeConnection(url, pinned: pinned)
            if let issued = try request(from: node, pinned: pinned) { return issued }
            // A token that is still valid must not undo a removal.
            guard !hasData, let token else { throw Self.removal }
            try write(Array(try configuration.peerURLForJoining().utf8), to: "joined-url")
            try token.join(
                through: node, as: .host, replacing: old, publicKey: publicKey, configuration,
                mayHaveJoined: &mayHaveJoined)
            guard let issued = try request(from: node, pinned: pinned) else { throw Self.removal }
            return issued
        }
        let certificate: ClusterCertificate = try verified(issued.certificate, issued.authorities)
        try save(issued)
        return certificate
    }

    /// Joins again with the same key, for a host that the cluster has expired before it had any data.
    func rejoin(_ current: ClusterCertificate, token: JoinToken, through urls: [String])
        throws(CommandFailure)
    {
        var mayHaveJoined: Bool = false
        try NodeConnection.first(of: urls, within: JoinToken.timeout) { url throws(CommandFailure) in
            try token.join(
                through: try NodeConnection(url, pinned: current.fingerprints), as: .host, replacing: nil,
                publicKey: publicKey, configuration, mayHaveJoined: &mayHaveJoined)
        }
    }

    /// Replaces the running node's certificate if it is due, or if the cluster has other CAs.
    func renew(_ current: ClusterCertificate, through voters: [String]) {
        let pinned: [String] = current.fingerprints
        let isDue: Bool = current.needsRenewal(at: Clock.wallTime())
        do throws(CommandFailure) {
            let issued: Issued? = try NodeConnection.first(of: try issuers(after: voters), within: .zero) {
                url throws(CommandFailure) in
                let node: NodeConnection = try NodeConnection(url, pinned: pinned)
                let offered: [String] = try fingerprints(in: node.authorities, source: "the CAs of \(url)")
                guard isDue || !offered.starts(with: pinned.prefix(1)) || Set(offered) != Set(pinned) else {
                    return nil
                }
                guard let issued = try request(from: node, pinned: pinned) else { throw Self.removal }
                return issued
            }
            guard let issued else {
                current.failure = nil
                return
            }
            try Self.checked { () throws(TLSError) in
                try current.replace(
                    KeyPair(certificate: issued.certificate, key: key), authorities: issued.authorities)
            }
            try save(issued)
            log.info("renewed this node's certificate")
        } catch {
            // An outage is reported elsewhere, and is no fault of a certificate that is not due.
            guard isDue || error.code != .unavailable else { return }
            current.failure = "cannot renew the node's certificate: \(error.message)"
        }
    }

    private static let removal: CommandFailure = CommandFailure(
        .failure,
        "this node is no longer a member, and gets no certificate: to join again, empty its data directory, "
            + "and give it a join token")

    /// Returns nil if no member has this node's key. A node that lacks the secret names those that have it.
    private func request(from node: NodeConnection, pinned: [String], follows: Bool = true)
        throws(CommandFailure) -> Issued?
    {
        let body: [UInt8] = JSONValue.object([.init("public_key", .string(publicKey))]).serialized()
        let (status, json): (Int, JSONValue) = try node.post("/join/certificate", body)
        let issuers: [String] = json["issuers"]?.elements?.compactMap(\.string) ?? []
        if let certificate = json["certificate"]?.string, let authorities = json["authorities"]?.string {
            return Issued(
                certificate: Array(certificate.utf8), authorities: Array(authorities.utf8), issuers: issuers)
        }
        if json["code"]?.string == "member_not_found" { return nil }
        guard follows, !issuers.isEmpty else {
            throw CommandFailure(.failure, NodeConnection.describe(status, json, of: node.url))
        }
        return try NodeConnection.first(of: issuers, within: .zero) { url throws(CommandFailure) in
            try request(from: try NodeConnection(url, pinned: pinned), pinned: pinned, follows: false)
        }
    }

    /// The nodes in `--join` may have been replaced, so the voters of the last renewal are tried too.
    private func issuers(after voters: [String]) throws(CommandFailure) -> [String] {
        let saved: [UInt8] = try Self.read("issuers", in: directory) ?? []
        let listed: [String] = configuration.members.filter { $0.name != configuration.name }.map(\.url)
        let all: [String] =
            voters + configuration.otherJoinURLs + listed
            + String(decoding: saved, as: UTF8.self).split(separator: "\n").map(String.init)
        guard !all.isEmpty else { throw .usage("a node with a join token needs --join") }
        var seen: Set<String> = []
        return all.filter { seen.insert($0).inserted }
    }

    /// Throws unless the certificate is valid now.
    private func verified(_ certificate: [UInt8], _ authorities: [UInt8]) throws(CommandFailure)
        -> ClusterCertificate
    {
        try Self.checked { () throws(TLSError) in
            let pair: KeyPair = KeyPair(certificate: certificate, key: key)
            let loaded: ClusterCertificate = try ClusterCertificate(pair, authorities: authorities)
            try loaded.replace(pair, authorities: authorities)
            return loaded
        }
    }

    private func save(_ issued: Issued) throws(CommandFailure) {
        try write(Array(issued.issuers.joined(separator: "\n").utf8), to: "issuers")
        try write(issued.authorities, to: "ca.crt")
        try write(issued.certificate, to: "node.crt")
    }

    private static func read(_ name: String, in directory: String) throws(CommandFailure) -> [UInt8]? {
        let path: String = "\(directory)/\(name)"
        guard access(path, F_OK) == 0 else { return nil }
        return try withSystemErrors("cannot read \(path)") { () throws(SystemError) in
            let file: Descriptor = try Files.open(path, .read)
            return try file.read(at: 0, count: maxFileBytes)
        }
    }

    private func write(_ bytes: [UInt8], to name: String) throws(CommandFailure) {
        let path: String = "\(directory)/\(name)"
        try withSystemErrors("cannot write \(path)") { () throws(SystemError) in
            try Files.createDirectory(directory)
            unlink(path + ".part")
            let file: Descriptor = try Files.open(path + ".part", .create)
            try file.write(bytes, at: 0)
            try file.sync()
            try Files.rename(path + ".part", to: path)
            try Files.syncDirectory(directory)
            try Files.syncDirectory(configuration.dataDirectory)
        }
    }

    private static func checked<Result>(_ body: () throws(TLSError) -> Result) throws(CommandFailure)
        -> Result
    {
        do throws(TLSError) { return try body() } catch { throw CommandFailure(.failure, error.description) }
    }
}

extension NodeConfiguration {
    fileprivate var hasData: Bool { access(dataDirectory + "/identity", F_OK) == 0 }
}

import ArgumentParser
import CLISupport
import Glibc
import Platform
import Primitives
import Security

struct Certs: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "certs", abstract: "Create TLS certificates for nodes and clients.",
        discussion: """
            Creates a certificate authority (ca.crt, ca.key) in the directory if there is none, and a \
            certificate and key for each --node and --client. Anyone with ca.key can issue certificates, \
            so do not keep it on a node.

            Three nodes and one client:
              parley certs ./certs --node n1=10.0.0.1,n1.example --node n2=10.0.0.2 \\
                --node n3=10.0.0.3 --client alice

            Then each node gets its own two files and ca.crt:
              parley serve --name n1 --tls-cert n1.crt --tls-key n1.key \\
                --tls-client-ca ca.crt …

            And alice connects with:
              curl --cacert ca.crt --cert alice.crt --key alice.key \\
                https://n1.example:7071/kv/greeting
            """)

    @Argument(help: ArgumentHelp("The output directory; created if it is missing.", valueName: "folder"))
    var folder: String

    @Option(
        help: ArgumentHelp(
            "A node and its host names and addresses; may be repeated.",
            valueName: "name=host,…"))
    var node: [String] = []

    @Option(
        help: ArgumentHelp("A user to create a client certificate for; may be repeated.", valueName: "name"))
    var client: [String] = []

    @Option(help: ArgumentHelp("The certificates' validity in days.", valueName: "number"))
    var days = 825

    @Flag(
        help: """
            Replace existing certificates: those named, or else those of all nodes. A --node without hosts \
            keeps its hosts. One that a CRL in ca.crt revokes is never renewed. Running nodes reload them.
            """)
    var renew = false

    /// The CA certificate's validity in days. No certificate that the CA signs is valid beyond it.
    private static let authorityDays = 3_650

    func run() throws {
        do { try issue() } catch let error as TLSError { throw CommandFailure(.failure, error.description) }
    }

    private var directory: String { folder.hasSuffix("/") ? String(folder.dropLast()) : folder }

    private func issue() throws {
        let holders = renew && node.isEmpty && client.isEmpty ? try existingNodes() : try holders()
        guard (1...Self.authorityDays).contains(days) else {
            throw CommandFailure.usage("--days \(days): it must be from 1 to \(Self.authorityDays)")
        }
        if !renew {
            for holder in holders where access("\(directory)/\(holder.name).crt", F_OK) == 0 {
                throw CommandFailure(
                    .failure, "\(directory)/\(holder.name).crt already exists: use --renew to replace it")
            }
        }
        for holder in holders where renew {
            guard try !isRevoked(holder.name) else {
                throw CommandFailure(
                    .failure,
                    "ca.crt revokes \(directory)/\(holder.name).crt: to use that name again, delete the file")
            }
        }
        for holder in holders where renew && access("\(directory)/\(holder.name).crt", F_OK) != 0 {
            Terminal.write(
                "parley: warning: \(directory)/\(holder.name).crt is new, not renewed\n", to: STDERR_FILENO)
        }
        try withSystemErrors("cannot create \(directory)") { () throws(SystemError) in
            try Files.createDirectory(directory)
        }
        let authority = try authority()
        try checkExpiry(of: authority)
        for holder in holders {
            try write(try authority.makeKeyPair(for: holder, days: days), as: "\(directory)/\(holder.name)")
        }
    }

    /// Returns the nodes that have a certificate in the directory. Clients are renewed only by name, because
    /// their certificates may have been revoked, or left to expire.
    private func existingNodes() throws -> [CertificateAuthority.Subject] {
        let files = try withSystemErrors("cannot read \(directory)") { () throws(SystemError) in
            try Files.list(directory)
        }
        var nodes: [CertificateAuthority.Subject] = []
        for file in files.sorted() where file.hasSuffix(".crt") && file != "ca.crt" {
            let reason: String
            switch try existingSubject(String(file.dropLast(4))) {
            case .node(let name, let hosts):
                guard try isRevoked(name) else {
                    nodes.append(.node(name: name, hosts: hosts))
                    continue
                }
                reason = "ca.crt revokes it"
            case .client(let name): reason = "renew it with --client \(name)"
            case nil: reason = "parley certs did not issue it with this name and authority"
            }
            Terminal.write("parley: skipped \(directory)/\(file): \(reason)\n", to: STDERR_FILENO)
        }
        guard !nodes.isEmpty else {
            throw CommandFailure(.failure, "\(directory) has no node certificate to renew")
        }
        return nodes
    }

    private func existingSubject(_ name: String) throws -> CertificateAuthority.Subject? {
        let path = "\(directory)/\(name).crt"
        let subject = try existingAuthority().subject(of: try read(path), source: path)
        return subject?.name == name ? subject : nil
    }

    private func isRevoked(_ name: String) throws -> Bool {
        let path: String = "\(directory)/\(name).crt"
        // A missing or damaged certificate can be replaced.
        guard (try? existingSubject(name)) != nil else { return false }
        return try existingAuthority().hasRevoked(try read(path), source: path)
    }

    /// Checks the CA's expiry, because a certificate can't be valid for longer than its CA.
    private func checkExpiry(of authority: CertificateAuthority) throws(CommandFailure) {
        let remaining = authority.expiry.milliseconds - Clock.wallTime().milliseconds
        guard remaining > 0 else {
            throw CommandFailure(
                .failure,
                "the authority \(directory)/ca.crt has expired: create a new one in an empty directory"
            )
        }
        let daysLeft = Int((remaining + 86_399_999) / 86_400_000)
        guard daysLeft < days else { return }
        let unit = daysLeft == 1 ? "day" : "days"
        Terminal.write(
            "parley: the authority \(directory)/ca.crt expires within \(daysLeft) \(unit); the new "
                + "certificates will expire with it, instead of after \(formatCount(days, "day"))\n",
            to: STDERR_FILENO)
    }

    private func holders() throws -> [CertificateAuthority.Subject] {
        var holders: [CertificateAuthority.Subject] = []
        for text in node {
            if renew, Serve.isNodeName(text) {
                guard let existing = try existingSubject(text), case .node = existing else {
                    throw CommandFailure(
                        .failure,
                        "\(directory)/\(text).crt is not this authority's certificate for the node \(text): "
                            + "specify --node \(text)=host,host")
                }
                holders.append(existing)
                continue
            }
            let parts = text.split(separator: "=", maxSplits: 1).map(String.init)
            let hosts = parts.count == 2 ? parts[1].split(separator: ",").map(String.init) : []
            guard !hosts.isEmpty, Serve.isNodeName(parts[0]) else {
                throw CommandFailure.usage("--node \"\(text)\" is not of the form name=host,host")
            }
            for host in hosts where !CertificateAuthority.isHost(host) {
                throw CommandFailure.usage(
                    "--node \"\(text)\": \"\(host)\" is neither a host name nor an address")
            }
            holders.append(.node(name: parts[0], hosts: hosts))
        }
        for name in client {
            guard Serve.isNodeName(name.replacing("@", with: "-")) else {
                throw CommandFailure.usage(
                    "--client \"\(name)\": the name must have 1 to 63 letters, digits, or any of .-_@")
            }
            holders.append(.client(name: name))
        }
        guard !holders.isEmpty else {
            throw CommandFailure.usage("nothing to create: specify a --node or a --client")
        }
        let names = holders.map(\.name)
        for (index, name) in names.enumerated() where name == "ca" || names[..<index].contains(name) {
            throw CommandFailure.usage("\"\(name)\" is taken: each certificate needs a unique name")
        }
        return holders
    }

    private func authority() throws -> CertificateAuthority {
        let path = "\(directory)/ca"
        guard access(path + ".crt", F_OK) == 0 || access(path + ".key", F_OK) == 0 else {
            let created = try CertificateAuthority(named: "Parley authority", days: Self.authorityDays)
            try write(created.keyPair, as: path)
            return created
        }
        return try existingAuthority()
    }

    private func existingAuthority() throws -> CertificateAuthority {
        try CertificateAuthority(
            KeyPair(certificate: try read("\(directory)/ca.crt"), key: try read("\(directory)/ca.key")))
    }

    private func read(_ path: String) throws -> [UInt8] {
        let file = try withSystemErrors("cannot read \(path)") { () throws(SystemError) in try openInput(path)
        }
        return try Terminal.readAll(file.number, limit: 1 << 20) ?? []
    }

    /// Writes a private key and its certificate. The key is written first, so that a node that sees the new
    /// certificate also finds its key.
    private func write(_ pair: KeyPair, as path: String) throws(CommandFailure) {
        for (name, bytes) in [(path + ".key", pair.key), (path + ".crt", pair.certificate)] {
            try withSystemErrors("cannot write \(name)") { () throws(SystemError) in
                unlink(name + ".part")
                let file = try Files.open(name + ".part", .create)
                try Terminal.writeAll(bytes, to: file.number)
                try Files.rename(name + ".part", to: name)
            }
        }
        Terminal.write(Array("\(path).crt and .key\n".utf8))
    }
}

extension CertificateAuthority.Subject {
    fileprivate var name: String {
        switch self {
        case .node(let name, _), .client(let name): name
        }
    }
}

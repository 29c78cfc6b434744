import ArgumentParser
import CLISupport
import Glibc
import Platform
import Primitives
import TLS

struct Certs: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Create TLS certificates for nodes and clients.",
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

    @Flag(help: "Replace existing certificates. Running nodes reload them.")
    var renew = false

    /// The CA certificate's validity in days. No certificate that the CA signs is valid beyond it.
    private static let authorityDays = 3_650

    func run() throws {
        let holders = try holders()
        guard (1...Self.authorityDays).contains(days) else {
            throw CommandFailure.usage("--days \(days): it must be from 1 to \(Self.authorityDays)")
        }
        let directory = folder.hasSuffix("/") ? String(folder.dropLast()) : folder
        if !renew {
            for holder in holders where access("\(directory)/\(holder.name).crt", F_OK) == 0 {
                throw CommandFailure(
                    .failure, "\(directory)/\(holder.name).crt already exists: use --renew to replace it")
            }
        }
        try withSystemErrors("cannot create \(directory)") { () throws(SystemError) in
            try Files.createDirectory(directory)
        }
        do {
            let authority = try authority(in: directory)
            try checkExpiry(of: authority, in: directory)
            for holder in holders {
                try write(
                    try authority.makeKeyPair(for: holder, days: days), as: "\(directory)/\(holder.name)")
            }
        } catch let error as TLSError {
            throw CommandFailure(.failure, error.description)
        }
    }

    /// Checks the CA's expiry, because a certificate can't be valid for longer than its CA.
    private func checkExpiry(of authority: CertificateAuthority, in directory: String) throws(CommandFailure)
    {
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

    private func holders() throws(CommandFailure) -> [CertificateAuthority.Subject] {
        var holders: [CertificateAuthority.Subject] = []
        for text in node {
            let parts = text.split(separator: "=", maxSplits: 1).map(String.init)
            let hosts = parts.count == 2 ? parts[1].split(separator: ",").map(String.init) : []
            guard !hosts.isEmpty, Serve.isNodeName(parts[0]) else {
                throw .usage("--node \"\(text)\" is not of the form name=host,host")
            }
            for host in hosts where !CertificateAuthority.isHost(host) {
                throw .usage("--node \"\(text)\": \"\(host)\" is neither a host name nor an address")
            }
            holders.append(.node(name: parts[0], hosts: hosts))
        }
        for name in client {
            guard Serve.isNodeName(name.replacing("@", with: "-")) else {
                throw .usage(
                    "--client \"\(name)\": the name must have 1 to 63 letters, digits, or any of .-_@")
            }
            holders.append(.client(name: name))
        }
        guard !holders.isEmpty else { throw .usage("nothing to create: specify a --node or a --client") }
        let names = holders.map(\.name)
        for (index, name) in names.enumerated() where name == "ca" || names[..<index].contains(name) {
            throw .usage("\"\(name)\" is taken: each certificate needs a unique name")
        }
        return holders
    }

    private func authority(in directory: String) throws -> CertificateAuthority {
        let path = "\(directory)/ca"
        guard access(path + ".crt", F_OK) == 0 || access(path + ".key", F_OK) == 0 else {
            let created = try CertificateAuthority(named: "Parley authority", days: Self.authorityDays)
            try write(created.keyPair, as: path)
            return created
        }
        return try CertificateAuthority(
            KeyPair(certificate: try read(path + ".crt"), key: try read(path + ".key")))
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

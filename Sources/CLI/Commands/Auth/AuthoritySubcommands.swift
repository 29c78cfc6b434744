// The cluster's secret and its CA, as a client gets them.

import ArgumentParser
package import CLISupport
import Glibc
import JSON
import ParleyClient
import Platform
import Primitives
import Security

struct SecretSubcommand: ParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "secret", abstract: "Print a new secret for a cluster.",
        discussion: """
              parley secret >secret

            Nodes that are started with the same --secret-file use TLS, authenticate each other, and have \
            the administrator root. Anyone with the secret controls the cluster.
            """)

    func run() throws {
        // The shell creates the file with its own umask.
        var status: stat = stat()
        if fstat(STDOUT_FILENO, &status) == 0, status.st_mode & S_IFMT == S_IFREG, status.st_size == 0 {
            FilePermissions.closeToOthers(descriptor: STDOUT_FILENO)
        }
        Terminal.line(ClusterSecret.generate())
    }
}

/// The fingerprint of a CA, as `parley ca --fingerprint` prints it.
struct Fingerprint: ExpressibleByArgument {
    static var help: ArgumentHelp {
        ArgumentHelp(
            "Fetch the cluster's CA, and accept it only with this fingerprint from parley ca --fingerprint.",
            valueName: "sha256:…")
    }

    let text: String

    init?(argument: String) {
        guard let text = AuthorityChain.fingerprint(argument.trimmingWhitespace()) else { return nil }
        self.text = text
    }
}

struct AuthoritySubcommand: ParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "ca", abstract: "Print the cluster's CA certificates or their fingerprints.",
        discussion: """
              parley ca >ca.crt
              parley ca --fingerprint
              parley ca --save

            The certificates are for curl, the libraries and other programs. After a rotation of the secret, \
            the old CA still verifies the new one, and --save stores that in the context.
            """)
    @Flag(help: "Print the fingerprints. The first is that of the CA that issues.") var fingerprint: Bool =
        false
    @Flag(help: "Replace the CA of the context.") var save: Bool = false
    @Option(help: ArgumentHelp("Derive the CA from this secret, without a request.", valueName: "file"))
    var secretFile: String?
    @Option(help: Fingerprint.help) var caFingerprint: Fingerprint?
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func validate() throws {
        guard secretFile == nil || caFingerprint == nil && !save else {
            throw ValidationError("--secret-file can't be combined with --ca-fingerprint or --save")
        }
    }

    func run() throws {
        let pem: [UInt8] = try authorities()
        guard fingerprint else { return save ? Terminal.line("saved") : Terminal.write(pem) }
        for text in try fingerprints(in: pem, source: "the cluster's CAs") { Terminal.line(text) }
    }

    private func authorities() throws(CommandFailure) -> [UInt8] {
        if let secretFile { return try readSecret(secretFile).authorities }
        let timeout: Instant.TimeAmount = try Environment.process.requestTimeout(connection.timeout)
        var context: ClientContext? = save ? try connection.contextToSave() : nil
        let file: String? =
            connection.encryption.ca ?? context?.settings[.ca] ?? Environment.process["PARLEY_CA"]
        let pinned: [String]
        if let caFingerprint {
            pinned = [caFingerprint.text]
        } else if let file {
            pinned = try fingerprints(inFile: file)
        } else {
            throw .usage("the cluster can't be verified: give --ca-fingerprint, --ca or --secret-file")
        }
        if var saved = context.take() {
            let pem: [UInt8] = try saved.fetchAuthorities(pinned: pinned, within: timeout)
            try ContextStore(.process).save(saved)
            return pem
        }
        let list: String = connection.endpoints ?? Environment.process["PARLEY_ENDPOINTS"] ?? localEndpoint
        return try verifiedAuthorities(at: try secureURLs(list), pinned: pinned, within: timeout)
    }
}

private let localEndpoint: String = "https://127.0.0.1:7071"

func readSecret(_ path: String) throws(CommandFailure) -> ClusterSecret {
    try withTLSErrors(.usage) { () throws(TLSError) in try ClusterSecret(file: path) }
}

/// Returns the fingerprints of the certificates in PEM.
package func fingerprints(in pem: [UInt8], source: String) throws(CommandFailure) -> [String] {
    try withTLSErrors { () throws(TLSError) in
        try ClusterSecret.split(authorities: pem, source: source).map(\.fingerprint)
    }
}

private func fingerprints(inFile path: String) throws(CommandFailure) -> [String] {
    let pem: [UInt8] = try withSystemErrors("cannot read \(path)") { () throws(SystemError) in
        let file: Descriptor = try openInput(path)
        return try Terminal.readAll(file.number, limit: 1 << 20) ?? []
    }
    return try fingerprints(in: pem, source: path)
}

/// Parses a list of endpoints, in which a missing scheme means https.
private func secureURLs(_ list: String) throws(CommandFailure) -> [String] {
    let parts: [String] = list.split(separator: ",").map { $0.trimmingWhitespace() }
    let urls: String = parts.map { $0.contains("://") ? $0 : "https://" + $0 }.joined(separator: ",")
    return try Environment { _ in nil }.endpoints(urls).map(\.url)
}

private func verifiedAuthorities(at urls: [String], pinned: [String], within timeout: Instant.TimeAmount)
    throws(CommandFailure) -> [UInt8]
{
    if let plain = urls.first(where: { !$0.hasPrefix("https://") }) {
        throw .usage("\(plain) can't be verified without TLS: use https")
    }
    return try NodeConnection.first(of: urls, within: timeout) { url throws(CommandFailure) in
        try NodeConnection(url, pinned: pinned).authorities
    }
}

extension ClientContext {
    /// Fetches and verifies the cluster's CAs, and stores them in the context's directory.
    @discardableResult mutating func fetchAuthorities(
        pinned: [String], within timeout: Instant.TimeAmount, to path: String? = nil
    ) throws(CommandFailure) -> [UInt8] {
        let urls: [String] = try secureURLs(settings[.endpoints] ?? localEndpoint)
        let pem: [UInt8] = try verifiedAuthorities(at: urls, pinned: pinned, within: timeout)
        try write(pem, to: path ?? authoritiesFile)
        settings[.endpoints] = urls.joined(separator: ",")
        settings[.ca] = authoritiesFile
        return pem
    }
}

extension ClientOptions {
    /// Returns the context for a command that saves one: the named one, or else the one that has the given
    /// endpoints, or else the current one. If that is missing, the result is a new one.
    func contextToSave() throws(CommandFailure) -> ClientContext {
        let store: ContextStore = ContextStore(.process)
        let named: String? = context ?? Environment.process["PARLEY_CONTEXT"]
        let given: String? = endpoints ?? (named == nil ? Environment.process["PARLEY_ENDPOINTS"] : nil)
        let urls: [String] = try secureURLs(given ?? localEndpoint)
        let list: String = urls.joined(separator: ",")
        let (names, current): ([String], String?) = (try store.names(), try store.currentName())
        let same: [String] = names.filter { (try? store.load($0))?.settings[.endpoints] == list }
        let address: [Substring] = urls[0].split { !$0.isLetter && !$0.isNumber && $0 != "." }
        let name: String =
            named ?? (given == nil || same.contains(current ?? "") ? current : nil) ?? same.first
            ?? String(address.dropFirst().joined(separator: "-").prefix(80))
        var saved: ClientContext = try names.contains(name) ? store.load(name) : store.blank(name)
        if given != nil || saved.settings[.endpoints] == nil { saved.settings[.endpoints] = list }
        return saved
    }
}

import Admission
import ArgumentParser
import CLISupport
import NodeSettings
import Platform
import Primitives
import Store
import Text

/// The options of `parley serve` for authentication.
struct AuthSettings: ParsableArguments {
    private static let maxFileBytes: Int = 4_096

    @Option(
        help: ArgumentHelp(
            "Enable authentication before serving any client. A cluster without users gets the "
                + "administrator root, with the password in this file. (default: none)", valueName: "file"))
    var rootPasswordFile: String?

    @Option(
        help: ArgumentHelp(
            "A file with the bearer token for fetching the keys of the issuer at this URL; may be "
                + "repeated. (default: none)", valueName: "url=file"))
    var issuerTokenFile: [String] = []

    @Option(
        help: ArgumentHelp(
            "The HTTP proxy for https requests to issuers. Only PARLEY_ISSUER_PROXY may include "
                + "USER:PASSWORD@. (default: none)", valueName: "url"))
    var issuerProxy: String?

    @Option(
        help: ArgumentHelp(
            "The issuers' hosts and domains that are reached without that proxy, separated by commas. "
                + "(default: none)", valueName: "hosts"))
    var issuerNoProxy: [String] = []

    /// No error repeats the URL, which may include a password.
    private func proxy(_ environment: Environment) throws(CommandFailure) -> IssuerProxy? {
        let exceptions: [String] = environment.list(issuerNoProxy, "PARLEY_ISSUER_NO_PROXY")
        guard let text = try environment.value(issuerProxy, "PARLEY_ISSUER_PROXY")?.trimmingWhitespace()
        else {
            guard exceptions.isEmpty else { throw .usage("--issuer-no-proxy needs --issuer-proxy") }
            return nil
        }
        var address: String = text
        if let end = text.firstIndex(of: "@"), let start = text[..<end].lastIndex(of: "/") {
            guard issuerProxy == nil else {
                throw .usage(
                    "other users can read arguments: give the proxy's password in PARLEY_ISSUER_PROXY")
            }
            address = String(text[...start]) + String(text[end...].dropFirst())
        }
        guard let url = URLParts(address), ["http", "https"].contains(url.scheme), url.port != nil,
            ["", "/"].contains(url.path), url.query == nil
        else { throw .usage("--issuer-proxy must have the form http://HOST:PORT or https://HOST:PORT") }
        return IssuerProxy(url: Redacted(Array(text.utf8)), exceptions: exceptions)
    }

    private func issuerTokenFiles(_ environment: Environment) throws(CommandFailure) -> [String: String] {
        var files: [String: String] = [:]
        for text in environment.list(issuerTokenFile, "PARLEY_ISSUER_TOKEN_FILE") {
            let parts: [String] = text.split(separator: "=", maxSplits: 1).map(String.init)
            guard parts.count == 2, let url = IssuerURL(parts[0]) else {
                throw .usage("--issuer-token-file takes URL=FILE, whose first part \(IssuerURL.rule)")
            }
            let option: String = "--issuer-token-file \(parts[1])"
            let head: [UInt8] = try withSystemErrors("can't read \(option)") { () throws(SystemError) in
                let file: Descriptor = try Files.open(parts[1], .read)
                return try file.read(at: 0, count: Self.maxFileBytes)
            }
            guard utf8Text(head).contains(where: { $0 > UInt8(ascii: " ") }) else {
                throw .usage("\(option) is empty")
            }
            files[url.base] = parts[1]
        }
        return files
    }

    func apply(to configuration: inout NodeConfiguration, _ environment: Environment) throws(CommandFailure) {
        configuration.issuerTokenFiles = try issuerTokenFiles(environment)
        configuration.issuerProxy = try proxy(environment)
        guard let path = try environment.value(rootPasswordFile, "PARLEY_ROOT_PASSWORD_FILE") else { return }
        let option: String = "--root-password-file \(path)"
        let bytes: [UInt8] = try withSystemErrors("can't read \(option)") { () throws(SystemError) in
            let file = try Files.open(path, .read)
            return try Terminal.readAll(file.number, limit: Self.maxFileBytes) ?? []
        }
        let line: [UInt8] = Array(utf8Text(bytes).prefix { $0 != UInt8(ascii: "\n") })
        let password: [UInt8] = (try? Password(line: line)).map { Array($0.text.utf8) } ?? []
        let lengths: ClosedRange<Int> = PasswordHash.passwordBytes
        guard lengths.contains(password.count) else {
            throw .usage(
                "\(option): the password must be \(lengths.lowerBound) to \(lengths.upperBound) "
                    + "bytes of UTF-8"
            )
        }
        configuration.rootPassword = Redacted(password)
    }
}

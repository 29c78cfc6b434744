import ArgumentParser
import CLISupport
import JWT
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

    private func issuerTokenFiles(_ environment: Environment) throws(CommandFailure) -> [String: String] {
        var files: [String: String] = [:]
        for text in environment.list(issuerTokenFile, "PARLEY_ISSUER_TOKEN_FILE") {
            let parts: [String] = text.split(separator: "=", maxSplits: 1).map(String.init)
            guard parts.count == 2, let url = IssuerURL(parts[0]) else {
                throw .usage("--issuer-token-file takes URL=FILE, whose first part \(IssuerURL.rule)")
            }
            try withSystemErrors("can't read --issuer-token-file \(parts[1])") { () throws(SystemError) in
                let file: Descriptor = try Files.open(parts[1], .read)
                _ = try file.read(at: 0, count: 1)
            }
            files[url.base] = parts[1]
        }
        return files
    }

    func apply(to configuration: inout NodeConfiguration, _ environment: Environment) throws(CommandFailure) {
        configuration.issuerTokenFiles = try issuerTokenFiles(environment)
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

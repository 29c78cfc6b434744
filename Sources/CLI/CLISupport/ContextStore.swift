import Glibc
import JSON
import ParleyClient
import Platform
import Primitives
import Text

/// The saved connection to one cluster.
package struct ClientContext {
    /// The raw value is the name of the option, and of the field in the context's file.
    package enum Setting: String, CaseIterable {
        case endpoints, ns, ca
        case clientCert = "client-cert"
        case clientKey = "client-key"
        case tokenFile = "token-file"

        var variable: String { CommandOption(name: rawValue, isFlag: false, isRepeating: false).variable }
    }

    package let name: String
    let directory: String
    package var settings: [Setting: String] = [:]

    /// Each source of a token has its own file, so that none replaces another.
    package var loginFile: String { directory + "/login.token" }
    var bootstrapFile: String { directory + "/bootstrap.token" }
    var settingsFile: String { directory + "/context.json" }
    /// The certificate and key of a login with the cluster's secret.
    package var certificateFile: String { Self.certificateFile(beside: loginFile) }
    package var authoritiesFile: String { directory + "/ca.crt" }

    package static func certificateFile(beside loginFile: String) -> String {
        String(loginFile.dropLast("token".count)) + "pem"
    }

    var hasCertificateLogin: Bool { exists(certificateFile) && !exists(loginFile) }

    package func write(_ pem: [UInt8], to path: String) throws(CommandFailure) {
        try withSystemErrors("cannot write \(path)") { () throws(SystemError) in
            try Files.createDirectory(directory)
            try PrivateFile.write(String(decoding: pem, as: UTF8.self), to: path)
        }
    }

    package var tokenFile: String? {
        guard !hasCertificateLogin else { return nil }
        return exists(loginFile)
            ? loginFile : settings[.tokenFile] ?? (exists(bootstrapFile) ? bootstrapFile : nil)
    }
}

/// A user's contexts, each in a directory of its own.
package struct ContextStore {
    private static let maxFileBytes: Int = 64 << 10
    private static let maxNameBytes: Int = 100

    private let root: String?

    package init(_ environment: Environment) {
        root = (environment["XDG_CONFIG_HOME"] ?? environment["HOME"].map { $0 + "/.config" }).map {
            absolutePath($0) + "/parley"
        }
    }

    package func names() throws(CommandFailure) -> [String] {
        let directory: String = try path("contexts")
        return ((try? Files.list(directory)) ?? []).filter { exists("\(directory)/\($0)/context.json") }
    }

    package func currentName() throws(CommandFailure) -> String? {
        guard root != nil, let name = try read(path("current-context")).map(secretText)?.trimmingWhitespace()
        else { return nil }
        return name.isEmpty ? nil : name
    }

    package func setCurrent(_ name: String?) throws(CommandFailure) {
        try write((name ?? "") + "\n", to: path("current-context"), in: path(""))
    }

    /// Returns a context without settings.
    package func blank(_ name: String) throws(CommandFailure) -> ClientContext {
        guard 1...Self.maxNameBytes ~= name.utf8.count, !name.hasPrefix("."),
            name.allSatisfy({ $0.isLetter || $0.isNumber || "-_.@".contains($0) })
        else {
            throw .usage(
                "'\(Terminal.printable(name.rawBytes))' is not a context name: use letters, digits and -_.@")
        }
        return ClientContext(name: name, directory: try path("contexts/\(name)"))
    }

    package func load(_ name: String) throws(CommandFailure) -> ClientContext {
        var context: ClientContext = try blank(name)
        // Not exit code 3, which a script would take for a missing key.
        guard let bytes = try read(context.settingsFile) else {
            throw .usage("there is no context '\(name)': see parley context list")
        }
        let json: JSONValue
        do throws(JSONError) {
            json = try JSONValue(parsing: bytes)
        } catch {
            let line: Int = lineNumber(at: error.offset, in: bytes)
            throw .usage("\(context.settingsFile) is not valid JSON: line \(line): \(error)")
        }
        for member in json.members ?? [] {
            guard let setting = ClientContext.Setting(rawValue: member.name), let text = member.value.string
            else {
                let field: String = Terminal.printable(member.name.rawBytes)
                throw .usage("\(context.settingsFile): '\(field)' is unknown or not a string")
            }
            context.settings[setting] = text.isEmpty ? nil : text
        }
        guard context.settings[.endpoints] != nil else {
            throw .usage("\(context.settingsFile) has no endpoints")
        }
        return context
    }

    package func save(_ context: ClientContext) throws(CommandFailure) {
        let members: [JSONValue.Member] = ClientContext.Setting.allCases.compactMap { setting in
            context.settings[setting].map { JSONValue.Member(setting.rawValue, .string($0)) }
        }
        try write(
            String(decoding: JSONValue.object(members).serialized(), as: UTF8.self) + "\n",
            to: context.settingsFile, in: context.directory)
    }

    /// Returns where the first administrator's token was moved, because it may be the only copy.
    package func delete(_ name: String) throws(CommandFailure) -> String? {
        let context: ClientContext = try blank(name)
        guard exists(context.settingsFile) else {
            throw CommandFailure(.notFound, "there is no context '\(name)'")
        }
        let kept: String? =
            exists(context.bootstrapFile) ? try path("deleted-\(name)-\(Clock.wallTime().milliseconds)") : nil
        if try currentName() == name { try setCurrent(nil) }
        try withSystemErrors("cannot delete \(context.directory)") { () throws(SystemError) in
            if let kept {
                try Files.rename(context.directory, to: kept)
            } else {
                try Files.removeRecursively(context.directory)
            }
        }
        return kept
    }

    private func path(_ relative: String) throws(CommandFailure) -> String {
        guard let root else { throw .usage("contexts need HOME or XDG_CONFIG_HOME") }
        return root + "/" + relative
    }

    private func read(_ path: String) throws(CommandFailure) -> [UInt8]? {
        guard exists(path) else { return nil }
        return try withSystemErrors("cannot read \(path)") { () throws(SystemError) in
            let file: Descriptor = try openInput(path)
            guard let bytes = try Terminal.readAll(file.number, limit: Self.maxFileBytes) else {
                throw SystemError(code: EFBIG, call: "read")
            }
            return utf8Text(bytes)
        }
    }

    private func write(_ text: String, to path: String, in directory: String) throws(CommandFailure) {
        try withSystemErrors("cannot write \(path)") { () throws(SystemError) in
            try Files.createDirectory(directory)
            try PrivateFile.write(text, to: path)
        }
    }
}

private func exists(_ path: String) -> Bool { access(cString(path), F_OK) == 0 }

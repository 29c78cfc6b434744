/// Decides which context a command line uses. The context becomes environment variables, so that it also
/// reaches `parley-lab` and child commands.
package struct ContextSelection {
    private static let variable: String = "PARLEY_CONTEXT"
    /// Set for `parley logout`: the file to remove.
    package static let loginVariable: String = "PARLEY_CONTEXT_LOGIN"
    /// Set for child commands: the context's token file, which they must neither replace nor revoke.
    private static let borrowedVariable: String = "PARLEY_CONTEXT_TOKEN"
    private static let localCommands: [[String]] = [
        ["serve"], ["dev"], ["certs"], ["restore"], ["recover"], ["context"], ["guardian"], ["simulate"],
        ["explore"], ["backup", "verify"], ["secret"],
    ]

    private let arguments: [String]
    private let options: [String: String]
    private let environment: Environment

    init(_ arguments: [String], _ environment: Environment) {
        self.arguments = arguments
        self.environment = environment
        options = Dictionary(RepeatedOptions.occurrences(in: arguments).map { ($0.name, $0.value) }) { $1 }
    }

    /// Returns the variables to set, or to remove if nil. Options take precedence over a named context, that
    /// over the variables, and those over the current context.
    func variables(from store: ContextStore) throws(CommandFailure) -> [String: String?] {
        guard !arguments.isEmpty, !Self.localCommands.contains(where: { arguments.starts(with: $0) }) else {
            return [:]
        }
        // These commands choose their context themselves, because they may create it.
        let savesContext: Bool =
            arguments[0] == "login" && options["secret-file"] ?? options["ca-fingerprint"] != nil
            || arguments[0] == "ca" && arguments.contains("--save")
        guard !savesContext else { return protectingBorrowedToken }
        let named: String? = options["context"] ?? environment[Self.variable]
        // The current context's token must not go to other endpoints.
        guard named != nil || options["endpoints"] == nil && environment["PARLEY_ENDPOINTS"] == nil,
            let name = try named == nil ? store.currentName() : named
        else { return protectingBorrowedToken }
        var context: ClientContext = try store.load(name)
        var changes: [String: String?] = [Self.variable: nil]
        // These commands manage the context's token, even if an identity file is configured.
        let managesToken: Bool = [["login"], ["logout"], ["auth", "bootstrap"]].contains {
            arguments.starts(with: $0)
        }
        let credentials: Environment =
            managesToken ? environment.without(CredentialVariable.identity) : environment
        if named != nil {
            if !managesToken { changes.updateValue(nil, forKey: CredentialVariable.identity) }
            for name in [CredentialVariable.token, CredentialVariable.removed] {
                changes.updateValue(nil, forKey: name)
            }
        }
        let hasIdentityOption: Bool = options["identity-file"] != nil && !managesToken
        let hasOwnToken: Bool =
            options["token-file"] != nil || hasIdentityOption
            || named == nil && credentials.credentialVariable != nil
        context.settings[.tokenFile] = hasOwnToken ? nil : try tokenFile(of: context)
        changes.updateValue(context.settings[.tokenFile], forKey: Self.borrowedVariable)
        if arguments.first == "logout", !hasOwnToken { changes[Self.loginVariable] = context.loginFile }
        if context.hasCertificateLogin, !hasOwnToken, !managesToken {
            (context.settings[.clientCert], context.settings[.clientKey]) = (
                context.certificateFile, context.certificateFile
            )
        }
        for setting in ClientContext.Setting.allCases
        where named != nil || environment[setting.variable] == nil {
            changes.updateValue(
                options[setting.rawValue] ?? context.settings[setting], forKey: setting.variable)
        }
        return changes
    }

    private var protectingBorrowedToken: [String: String?] {
        guard ["login", "logout"].contains(arguments[0]), let file = environment[Self.borrowedVariable],
            file == environment[CredentialVariable.file]
        else { return [:] }
        return [CredentialVariable.file: nil]
    }

    private func tokenFile(of context: ClientContext) throws(CommandFailure) -> String? {
        if arguments.starts(with: ["auth", "bootstrap"]) { return context.bootstrapFile }
        if arguments.first == "login" { return context.loginFile }
        guard
            arguments.first != "logout" || context.tokenFile == context.loginFile
                || context.hasCertificateLogin
        else {
            throw CommandFailure(.failure, "the context '\(context.name)' has no login")
        }
        return context.tokenFile
    }
}

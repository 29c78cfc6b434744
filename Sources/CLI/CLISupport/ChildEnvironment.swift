package import ParleyClient

/// The environment of a child command that `parley` runs for the user. It passes on the endpoints and the
/// credential given by this process's flags, unless environment variables already specify them.
package struct ChildEnvironment {
    /// The differences from this process's environment; nil removes a variable.
    package private(set) var changes: [String: String?] = [:]

    /// Creates the child's environment with the extra `variables`. `endpoints` are the ones that this
    /// process's client uses, including their credential.
    package init(
        _ variables: [(name: String, value: String)], fencingToken: UInt64? = nil, endpoints: [Endpoint],
        parent: Environment = .process
    ) {
        for (name, value) in variables { set(name, value) }
        if parent["PARLEY_ENDPOINTS"] == nil {
            set("PARLEY_ENDPOINTS", endpoints.map(\.url).joined(separator: ","))
        }
        // The child must use this process's namespace, whatever the inherited variables name.
        let inheritsNamespace =
            parent["PARLEY_NS"] != nil || parent["PARLEY_ENDPOINTS"]?.contains("/ns/") == true
        if let name = endpoints[0].namespace ?? (inheritsNamespace ? "default" : nil) {
            set("PARLEY_NS", name)
        }
        for name in ["PARLEY_CA", "PARLEY_CLIENT_CERT", "PARLEY_CLIENT_KEY"] {
            if let path = parent[name] { set(name, absolutePath(path)) }
        }
        let tokens: Environment =
            parent.identityFile == nil
            ? parent.without(CredentialVariable.removed) : parent.withoutCredentials
        // Look up the credential in the parent's environment. If there is none, the endpoint keeps its
        // current credential.
        let authenticated = try? tokens.authenticated([endpoints[0]], tokenFile: nil)
        if let endpoint = authenticated?.first { pass(credentialOf: endpoint, parent) }
        set(CredentialVariable.removed, nil)
        if let fencingToken { set("PARLEY_FENCING_TOKEN", "\(fencingToken)") }
    }

    private mutating func pass(credentialOf endpoint: Endpoint, _ parent: Environment) {
        // Pass a file by its path, so that the command also sees a rotated token or JWT.
        let identity: String? =
            parent.identityFile.flatMap { isRereadable($0) ? $0 : nil } ?? endpoint.identity?.file.path
        let file = identity == nil ? endpoint.tokenSource?.file : nil
        let token = (identity ?? file) == nil ? endpoint.token : nil
        set(CredentialVariable.identity, identity.map(absolutePath))
        set(CredentialVariable.file, file)
        set(CredentialVariable.token, token)
        set(CredentialVariable.inherited, token.map { _ in "1" })
    }

    package mutating func set(_ name: String, _ value: String?) { changes.updateValue(value, forKey: name) }

    /// Returns the child's `NAME=value` entries for `posix_spawn`: the `inherited` entries with `changes`
    /// applied.
    package func lines(inheriting inherited: [String] = Spawn.inheritedEnvironment()) -> [String] {
        let retained = inherited.filter { line in
            changes.index(forKey: String(line.prefix { $0 != "=" })) == nil
        }
        return retained + changes.compactMap { name, value in value.map { "\(name)=\($0)" } }.sorted()
    }
}

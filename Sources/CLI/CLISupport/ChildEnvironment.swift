package import ParleyClient

/// The environment of a command that `parley` runs for the user. The command gets the endpoints and the
/// credential from this process's flags, unless the environment names its own.
package struct ChildEnvironment {
    /// The differences from this process's environment; nil removes a variable.
    package private(set) var changes: [String: String?] = [:]

    /// `endpoints` are those of this process's client, and carry its credential.
    package init(
        _ variables: [(name: String, value: String)], fencingToken: UInt64? = nil, endpoints: [Endpoint],
        parent: Environment = .process
    ) {
        for (name, value) in variables { set(name, value) }
        if parent["PARLEY_ENDPOINTS"] == nil {
            set("PARLEY_ENDPOINTS", endpoints.map(\.url).joined(separator: ","))
        }
        for name in ["PARLEY_CA", "PARLEY_CLIENT_CERT", "PARLEY_CLIENT_KEY"] {
            if let path = parent[name] { set(name, absolutePath(path)) }
        }
        // Scripts read a credential from PARLEY_TOKEN themselves, so only a fencing token replaces it.
        if fencingToken != nil || parent.credentialVariable != CredentialVariable.legacy {
            // Without a credential in the environment, this leaves the endpoint's own.
            let authenticated = try? parent.authenticated([endpoints[0]], tokenFile: nil)
            if let endpoint = authenticated?.first { pass(credentialOf: endpoint, parent) }
        }
        if let fencingToken {
            set("PARLEY_FENCING_TOKEN", "\(fencingToken)")
            set(CredentialVariable.legacy, "\(fencingToken)")
        }
    }

    private mutating func pass(credentialOf endpoint: Endpoint, _ parent: Environment) {
        // A file is passed by name, so that the command follows its rotation too.
        let file = endpoint.tokenSource?.file
        let token = file == nil ? endpoint.token : nil
        set(CredentialVariable.file, file)
        set(CredentialVariable.token, token)
        set(CredentialVariable.inherited, token.map { _ in "1" })
        if let legacy = parent.legacyToken, legacy != token { set(CredentialVariable.legacy, nil) }
    }

    package mutating func set(_ name: String, _ value: String?) { changes.updateValue(value, forKey: name) }

    /// Returns the `NAME=value` entries for `posix_spawn`, given this process's own.
    package func lines(inheriting inherited: [String] = Spawn.inheritedEnvironment()) -> [String] {
        let retained = inherited.filter { line in
            changes.index(forKey: String(line.prefix { $0 != "=" })) == nil
        }
        return retained + changes.compactMap { name, value in value.map { "\(name)=\($0)" } }.sorted()
    }
}

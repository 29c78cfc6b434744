import ArgumentParser
import CLISupport
import JSON
import ParleyClient
import Text

private let maxKeyFileBytes: Int = 1 << 20

struct IssuerSubcommand: ParsableCommand, ListedResource {
    private static let path: String = "/auth/issuers"
    static let lookup: ResourceLookup = .item(path)
    static let configuration = CommandConfiguration(
        commandName: "issuer", abstract: "Manage the services whose JWTs can log in.",
        discussion: """
              parley issuer set k8s --url https://localhost:6443 --audience parley
              parley issuer list
              parley issuer remove k8s

            Without --keys, the nodes fetch the keys by OpenID discovery. A token also needs a binding.
            """,
        subcommands: [List.self, ShowListed<Self>.self, Change.self, Remove.self],
        defaultSubcommand: List.self)

    struct List: PagedListCommand {
        static let configuration = CommandConfiguration(commandName: "list", abstract: "List the issuers.")
        static let table: Table = Table(
            noun: "issuer",
            columns: [("ISSUER", "name"), ("URL", "url"), ("AUDIENCE", "audience"), ("CLIENT", "client_id")])
        @OptionGroup var page: PageOptions
        @OptionGroup var output: TableOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest { ParleyRequest("GET", path) }
    }

    struct Change: SetCommand {
        static let configuration = CommandConfiguration(
            commandName: "set", abstract: "Create the issuer, or replace all its settings.")
        @Argument(help: "The issuer's name.") var name: String
        @Option(help: ArgumentHelp("The issuer's URL, as in the claim iss.", valueName: "url"))
        var url: String
        @Option(help: ArgumentHelp("The value that the claim aud must have.", valueName: "text"))
        var audience: String
        @Option(help: ArgumentHelp("Another value of iss; may be repeated.", valueName: "text"))
        var alias: [String] = []
        @Option(help: ArgumentHelp("A JWKS or PEM public keys, instead of discovery.", valueName: "file"))
        var keys: String?
        @Option(
            help: ArgumentHelp(
                "The authorities of the issuer's certificate. (default: the system's)", valueName: "file"))
        var issuerCa: String?
        @Option(help: ArgumentHelp("An OIDC client, which enables single sign-on.", valueName: "id"))
        var clientId: String?
        @Option(
            help: ArgumentHelp(
                "The file with that client's secret. (default: keep the stored one)", valueName: "file"))
        var clientSecretFile: String?
        @Flag(help: "Remove the stored client secret.") var noClientSecret: Bool = false
        @Option(help: ArgumentHelp("A scope to request besides openid; may be repeated.", valueName: "scope"))
        var scope: [String] = []
        @OptionGroup var creation: CreationOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func validate() throws {
            guard clientSecretFile == nil || clientId != nil && !noClientSecret else {
                throw ValidationError(
                    "--client-secret-file needs --client-id, and excludes --no-client-secret")
            }
        }

        private func clientSecret() throws(CommandFailure) -> JSONValue {
            guard let clientSecretFile else { return noClientSecret ? .bool(false) : .null }
            return .string(
                secretText(try JSONInput.contents(ofFile: clientSecretFile, limit: maxKeyFileBytes)))
        }

        func request() throws -> ParleyRequest {
            var texts: [(name: String, value: String?)] = [
                ("url", url), ("audience", audience), ("client_id", clientId),
            ]
            for case (let member, let file?) in [("keys", keys), ("ca", issuerCa)] {
                let bytes: [UInt8] = try JSONInput.contents(ofFile: file, limit: maxKeyFileBytes)
                texts.append((member, String(decoding: bytes, as: UTF8.self)))
            }
            let json: [UInt8] = settings(
                texts,
                [
                    "aliases": .array(alias.map(JSONValue.string)),
                    "scopes": .array(scope.map(JSONValue.string)),
                    "client_secret": try clientSecret(),
                ])
            return .json("PUT", ParleyRequest.path(path, name), json)
        }
    }

    struct Remove: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "remove",
            abstract: "Remove an issuer with its bindings, their tokens and the users that they created.")
        @Argument(help: "The issuer's name.") var name: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() -> ParleyRequest { ParleyRequest("DELETE", path, item: name) }
    }
}

struct BindingSubcommand: ParsableCommand, ListedResource {
    private static let path: String = "/auth/bindings"
    static let lookup: ResourceLookup = .item(path)
    static let configuration = CommandConfiguration(
        commandName: "binding", abstract: "Map the claims of an issuer's JWTs to users and roles.",
        discussion: """
              parley issuer set k8s --url https://localhost:6443 --audience parley
              parley user set pay
              parley binding set pay --issuer k8s --user pay \\
                --claim sub=system:serviceaccount:payments:app
              parley binding set staff --issuer k8s --user-claim email --group ops=admin
              parley binding remove staff

            A change applies at once to those who are logged in.
            """,
        subcommands: [List.self, ShowListed<Self>.self, Change.self, Remove.self],
        defaultSubcommand: List.self)

    struct List: PagedListCommand {
        static let configuration = CommandConfiguration(commandName: "list", abstract: "List the bindings.")
        static let table: Table = Table(
            noun: "binding",
            columns: [
                ("BINDING", "name"), ("ISSUER", "issuer"), ("USER", "user"), ("TTL", "ttl"),
                ("CLAIMS", "claims"), ("GROUPS", "groups"),
            ])
        @OptionGroup var page: PageOptions
        @OptionGroup var output: TableOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest { ParleyRequest("GET", path) }
    }

    struct Change: SetCommand {
        static let configuration = CommandConfiguration(
            commandName: "set", abstract: "Create the binding, or replace all its settings.")
        @Argument(help: "The binding's name.") var name: String
        @Option(help: ArgumentHelp("The issuer's name.", valueName: "name"))
        var issuer: String
        @Option(
            help: ArgumentHelp(
                "A claim that must match; a final * matches a prefix. May be repeated.",
                valueName: "name=value"))
        var claim: [String] = []
        @Option(help: ArgumentHelp("The lifetime of a login. (default: 1h)", valueName: "time"))
        var ttl: DurationArgument?
        @Option(help: ArgumentHelp("The existing user to log in as.", valueName: "name"))
        var user: String?
        @Option(help: ArgumentHelp("Create a user that is named by this claim.", valueName: "claim"))
        var userClaim: String?
        @Option(
            help: ArgumentHelp("The claim with that user's groups. (default: groups)", valueName: "claim"))
        var groupsClaim: String?
        @Option(
            help: ArgumentHelp(
                "A group's roles, separated by commas; may be repeated.", valueName: "group=role,…"))
        var group: [String] = []
        @OptionGroup var creation: CreationOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() throws -> ParleyRequest {
            let claims: JSONValue = try object(claim, "--claim NAME=VALUE") {
                $0.firstIndex(of: "=")
            } value: {
                .string($0)
            }
            // The name of an LDAP group contains equals signs.
            let groups: JSONValue = try object(group, "--group GROUP=ROLE,ROLE") {
                $0.lastIndex(of: "=")
            } value: { roles in
                .array(roles.split(separator: ",").map { .string(String($0)) })
            }
            let texts: [(name: String, value: String?)] = [
                ("issuer", issuer), ("ttl", ttl?.defaultValueDescription), ("user", user),
                ("user_claim", userClaim), ("groups_claim", groupsClaim),
            ]
            let json: [UInt8] = settings(texts, ["claims": claims, "groups": groups])
            return .json("PUT", ParleyRequest.path(path, name), json)
        }
    }

    struct Remove: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "remove", abstract: "Remove a binding, and the access that it has given.")
        @Argument(help: "The binding's name.") var name: String
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() -> ParleyRequest { ParleyRequest("DELETE", path, item: name) }
    }
}

private func settings(_ texts: [(name: String, value: String?)], _ values: KeyValuePairs<String, JSONValue>)
    -> [UInt8]
{
    var members: [JSONValue.Member] = values.map { JSONValue.Member($0.key, $0.value) }
    members.removeAll(where: \.value.isNull)
    for case (let name, let text?) in texts { members.append(JSONValue.Member(name, .string(text))) }
    return JSONValue.object(members).serialized()
}

/// Parses the values of a repeated option with the given form.
private func object(
    _ pairs: [String], _ form: String, separator: (String) -> String.Index?, value: (String) -> JSONValue
) throws(CommandFailure) -> JSONValue {
    var members: [JSONValue.Member] = []
    for pair in pairs {
        guard let index = separator(pair), !members.contains(where: { $0.name == pair[..<index] }) else {
            throw .usage(
                "expected \(form), once for each name, but got '\(Terminal.printable(pair.rawBytes))'")
        }
        members.append(JSONValue.Member(String(pair[..<index]), value(String(pair[index...].dropFirst()))))
    }
    return .object(members)
}

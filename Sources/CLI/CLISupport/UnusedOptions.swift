/// Finds options that a command accepts, but does not use as it was called. They are only warnings, because
/// scripts pass the same options to many commands.
struct UnusedOptions {
    private static let clusterCommands: Set<String> = [
        "ca", "user", "role", "token", "login", "logout", "limit", "doctor", "placement", "gossip", "clock",
        "fault", "top", "spec", "audit", "recover", "auth enable", "auth disable", "auth bootstrap",
        "members check-stop", "ns list", "ns show", "ns create", "ns set", "ns delete", "issuer", "binding",
    ]
    private static let lockRunners: Set<String> = ["lock run", "elect run", "semaphore run"]
    /// The commands that print a table only without a name.
    private static let optionalLists: Set<String> = [
        "lock show", "elect show", "semaphore show", "queue show", "barrier show",
    ]
    private static let prerequisites: [(command: String, options: [String], needed: String)] = [
        ("dev", ["etcd-port"], "etcd"), ("dev", ["consul-port"], "consul"), ("dev", ["dns-port"], "dns"),
        (
            "recover",
            ["endpoints", "timeout", "context", "ca", "client-cert", "client-key", "token-file", "json"],
            "administrator"
        ),
    ]

    private let command: String
    /// The command and its subcommand, even if that is the default one.
    private let path: String
    private let given: Set<String>
    private let hasName: Bool

    init(_ arguments: [String], subcommand: String) {
        let own: ArraySlice<String> = arguments.prefix { $0 != "--" }
        let options: [String] = own.filter { $0.hasPrefix("--") }
        command = own.first ?? ""
        path = "\(command) \(subcommand)"
        given = Set(options.map { option in String(option.dropFirst(2).prefix { $0 != "=" }) })
        hasName = own.filter { $0 != "--table" }.prefix { !$0.hasPrefix("-") }.count > 2
    }

    var warnings: [String] {
        var reasons: [String: String] = [:]
        let hasGrants: Bool = !given.isDisjoint(with: ["allow", "deny", "prefix"])
        let namesKey: Bool = command == "audit" && given.contains("key")
        if !Self.clusterCommands.isDisjoint(with: [command, path]), !hasGrants, !namesKey {
            reasons["ns"] = "has no effect: this command applies to the whole cluster"
        }
        if Self.lockRunners.contains(path) || path == "task wait", !given.contains("wait") {
            reasons["timeout"] = "limits each request, but not the wait: use --wait for that"
        }
        if Self.lockRunners.contains(path) || command == "logout" {
            reasons["json"] = "has no effect: this command prints no response"
        }
        if command == "recover" || path == "auth bootstrap" {
            reasons["identity-file"] = "has no effect: this command does not log in"
        }
        if given.contains("json") { reasons["table"] = "has no effect with --json" }
        if Self.optionalLists.contains(path), hasName { reasons["table"] = "has no effect with a name" }
        for rule in Self.prerequisites where rule.command == command && !given.contains(rule.needed) {
            for option in rule.options { reasons[option] = "has no effect without --\(rule.needed)" }
        }
        return given.sorted().compactMap { option in reasons[option].map { "--\(option) \($0)" } }
    }
}

import ArgumentParser

/// Translates the habits of etcdctl, consul and kubectl. It only sees command lines that do not parse, so it
/// can't change the meaning of one that does.
enum CommandAliases {
    private static let connectionOptions: Set<Substring> = [
        "--endpoints", "--timeout", "--ns", "--ca", "--client-cert", "--client-key", "--token-file",
    ]
    private static let commands: [String: String] = [
        "ls": "list", "del": "delete", "rm": "delete", "set": "put", "incr": "increment", "member": "members",
        "namespace": "ns", "compaction": "compact", "move-leader": "transfer",
    ]
    /// `create` is no alias of `set`, which would replace an existing resource.
    private static let verbs: [(typed: Set<String>, meant: [String])] = [
        (["list", "ls"], ["list", "show"]), (["get", "describe", "info", "status"], ["show"]),
        (["create", "add"], ["create", "add", "grant", "register"]),
        (["delete", "del", "remove", "rm"], ["delete", "remove", "revoke", "deregister"]),
    ]
    private static let keyOptions: [String: String] = [
        "--rev": "--revision", "--keys-only": "--keys", "-recurse": "--prefix",
    ]

    static func translate(_ arguments: [String], below root: any ParsableCommand.Type) -> [String] {
        var words: [String] = Array(arguments.prefix { $0 != "--" })
        let rest: ArraySlice<String> = arguments.dropFirst(words.count)
        let connection: [String] = removeConnectionOptions(from: &words)
        if words == ["version"] { return ["--version"] }
        if words.first == "kv" { words.removeFirst() }
        guard let first = words.first else { return arguments }
        words[0] = commands[first] ?? first
        if ["get", "list", "delete", "count", "watch"].contains(words[0]) { translateKeyOptions(&words) }
        if words.count > 1, let command = root.allSubcommands.first(where: { $0._commandName == words[0] }) {
            translateVerb(&words, among: command.allSubcommands.map { $0._commandName })
        }
        // Of two equal options the later one counts, as it was typed.
        let position: Int = words.firstIndex { $0.hasPrefix("--") } ?? words.count
        words.insert(contentsOf: connection, at: position)
        return words + rest
    }

    private static func removeConnectionOptions(from words: inout [String]) -> [String] {
        var options: [String] = []
        while let word = words.first,
            word == "--json" || connectionOptions.contains(word.prefix { $0 != "=" })
        {
            let count: Int = min(words.count, word == "--json" || word.contains("=") ? 1 : 2)
            options += words.prefix(count)
            words.removeFirst(count)
        }
        return options
    }

    private static func translateVerb(_ words: inout [String], among names: [String]) {
        guard !names.contains(words[1]),
            let meant = verbs.first(where: { $0.typed.contains(words[1]) })?.meant
        else { return }
        if let name = meant.first(where: names.contains) {
            words[1] = name
        } else if words[0] == "members", meant.contains("list") {
            words.remove(at: 1)
        }
    }

    private static func translateKeyOptions(_ words: inout [String]) {
        words = words.map { word in
            let name: Substring = word.prefix { $0 != "=" }
            return keyOptions[String(name)].map { $0 + word[name.endIndex...] } ?? word
        }
        let hasKey: Bool = words.count > 1 && !words[1].hasPrefix("-")
        guard let flag = words.firstIndex(where: { $0 == "--prefix" || $0.hasPrefix("--prefix=") }) else {
            if hasKey, ["list", "count", "watch"].contains(words[0]) {
                words.insert(words[0] == "watch" ? "--key" : "--prefix", at: 1)
            }
            return
        }
        if words[0] == "get" { words[0] = "list" }
        // In etcdctl, --prefix takes no value.
        if hasKey, words[flag] == "--prefix", flag + 1 == words.count || words[flag + 1].hasPrefix("--") {
            words.insert(words.remove(at: flag), at: 1)
        }
    }
}

extension ParsableCommand {
    static var allSubcommands: [any ParsableCommand.Type] {
        configuration.subcommands + configuration.groupedSubcommands.flatMap(\.subcommands)
    }
}

import ArgumentParser
import Primitives

/// Translates the habits of etcdctl, consul and kubectl. It only sees command lines that do not parse, so it
/// can't change the meaning of one that does.
enum CommandAliases {
    private static let connectionOptions: Set<Substring> = [
        "--endpoints", "--timeout", "--ns", "--ca", "--client-cert", "--client-key", "--token-file",
        "--context", "--identity-file",
    ]
    private static let commands: [String: String] = [
        "ls": "list", "del": "delete", "rm": "delete", "set": "put", "incr": "increment", "member": "members",
        "namespace": "ns", "namespaces": "ns", "compaction": "compact", "move-leader": "transfer",
        "election": "elect", "elections": "elect", "health": "status", "cron": "schedule",
    ]
    private static let phrases: [[String]: [String]] = [
        ["endpoint", "status"]: ["status"], ["endpoint", "health"]: ["status"],
        ["endpoint", "hashkv"]: ["verify"], ["alarm", "list"]: ["doctor"],
        ["snapshot", "save"]: ["backup", "take"], ["snapshot", "status"]: ["backup", "verify"],
        ["snapshot", "inspect"]: ["backup", "verify"], ["snapshot", "restore"]: ["restore"],
        ["backup", "save"]: ["backup", "take"], ["lease", "timetolive"]: ["lease", "show"],
        ["members", "list"]: ["members"], ["members", "ls"]: ["members"],
        ["catalog", "services"]: ["service", "list"], ["config", "use-context"]: ["context", "use"],
        ["config", "get-contexts"]: ["context", "list"],
    ]
    private static let verbs: [(typed: Set<String>, meant: [String])] = [
        (["list", "ls"], ["list", "show"]),
        (["get", "describe", "info", "status", "stats", "inspect"], ["show"]),
        (["submit", "enqueue", "push", "put", "publish"], ["send", "add"]),
        (["pop", "dequeue", "consume"], ["receive"]), (["run"], ["trigger"]), (["update", "edit"], ["set"]),
        (["create", "add"], ["create", "add", "grant", "register", "take"]),
        (["delete", "del", "remove", "rm"], ["delete", "remove", "revoke", "deregister", "cancel", "heal"]),
    ]
    private static let lockVerbs: [String] = [
        "unlock", "free", "clear", "reset", "revoke", "cancel", "drop", "take", "hold", "holder", "owner",
        "observe",
    ]
    private static let options: [String: String] = [
        "--cacert": "--ca", "--cert": "--client-cert", "--command-timeout": "--timeout", "-n": "--ns",
        "--keys-only": "--keys", "-recurse": "--prefix",
    ]
    private static let jsonOptions: [[String]] = ["-w", "-o", "--write-out", "--output"].flatMap {
        [[$0, "json"], [$0 + "=json"]]
    }
    /// Options that ask for what the command does anyway.
    private static let defaultOptions: [[String]] = [
        ["--print-value-only"], ["--cluster"], ["-w", "table"], ["--write-out=table"],
        ["--write-out", "table"],
    ]
    /// Commands whose equivalent behaves differently, so that it is only suggested.
    private static let advice: [[String]: String] = [
        ["user", "passwd"]: "user set NAME --password",
        ["role", "revoke-permission"]: "role set NAME --allow …, with the remaining permissions",
        ["lock", "delete"]: "lock break NAME",
        ["whoami"]: "auth show", ["auth", "whoami"]: "auth show", ["drain"]: "members drain NAME",
        ["ns", "use"]: "context set CONTEXT --ns NAME, or set PARLEY_NS",
    ]

    static func advice(for arguments: [String]) -> String? {
        (advice[Array(arguments.prefix(2))] ?? advice[Array(arguments.prefix(1))]).map { "use parley \($0)" }
    }

    static func translate(_ arguments: [String], below root: any ParsableCommand.Type) -> [String] {
        let arguments: [String] = separatingChild(arguments, below: root)
        var words: [String] = Array(arguments.prefix { $0 != "--" })
        let rest: ArraySlice<String> = arguments.dropFirst(words.count)
        if words.contains(where: { $0.hasPrefix("--cert") }) { rename(["--key": "--client-key"], in: &words) }
        rename(options, in: &words)
        words.replace(["--prefix=true"], with: ["--prefix"])
        for option in jsonOptions { words.replace(option, with: ["--json"]) }
        let connection: [String] = removeConnectionOptions(from: &words)
        if words.first == "completion" { return ["--generate-completion-script"] + words.dropFirst() }
        if words == ["version"] { return ["--version"] }
        if words.starts(with: ["kv", "put"]), words.count > 3, words[3].hasPrefix("@") {
            words[3] = "--file=" + words[3].dropFirst()
        }
        if words.starts(with: ["kv", "export"]), words.count > 2, !words[2].hasPrefix("-") {
            words.insert("--prefix", at: 2)
        }
        if words.starts(with: ["kv", "import"]), words.count > 2, words[2].hasPrefix("@") {
            words[2].removeFirst()
        }
        if words.first == "kv" { words.removeFirst() }
        guard !words.isEmpty else { return arguments }
        translateCommand(&words, hasChild: !rest.isEmpty, below: root)
        translateArguments(&words)
        // Of two equal options the later one counts, as it was typed.
        let position: Int = words.firstIndex { $0.hasPrefix("--") } ?? words.count
        words.insert(contentsOf: connection, at: position)
        return words + rest
    }

    /// Translates `lock NAME COMMAND…` and `elect NAME VALUE`, unless the name may be a mistaken verb.
    private static func separatingChild(_ arguments: [String], below root: any ParsableCommand.Type)
        -> [String]
    {
        var words: [String] = arguments
        let connection: [String] = removeConnectionOptions(from: &words)
        guard words.count > 2, ["lock", "elect"].contains(words[0]), !words[1].hasPrefix("-"),
            !words[2].hasPrefix("-"), !words.contains(where: { $0.hasPrefix("--") }),
            let command = root.allSubcommands.first(where: { $0._commandName == words[0] })
        else { return arguments }
        let reserved: [String] =
            command.allSubcommands.map { $0._commandName } + verbs.flatMap(\.typed) + lockVerbs
        guard !reserved.contains(words[1]),
            closestMatch(to: words[1], among: command.allSubcommands.map { $0._commandName }) == nil
        else { return arguments }
        if words[0] == "lock" {
            words.insert("--", at: 2)
        } else {
            guard words.count == 3 else { return arguments }
            words.insert("--value", at: 2)
            words += ["--", "sh", "-c", "echo elected; exec sleep infinity"]
        }
        return connection + words
    }

    private static func rename(_ names: [String: String], in words: inout [String]) {
        words = words.map { word in
            let name: Substring = word.prefix { $0 != "=" }
            return names[String(name)].map { $0 + word[name.endIndex...] } ?? word
        }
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

    private static func translateCommand(
        _ words: inout [String], hasChild: Bool, below root: any ParsableCommand.Type
    ) {
        let all: [any ParsableCommand.Type] = root.allSubcommands
        words[0] =
            commands[words[0]] ?? all.first { $0._commandName + "s" == words[0] }?._commandName ?? words[0]
        if let phrase = phrases[Array(words.prefix(2))] { return words.replaceSubrange(..<2, with: phrase) }
        let names: [String] =
            all.first { $0._commandName == words[0] }?.allSubcommands.map { $0._commandName } ?? []
        // In `lock status -- COMMAND`, status is the name of a lock.
        if hasChild, names.contains("run") { return }
        guard words.count > 1, !names.contains(words[1]),
            let meant = verbs.first(where: { $0.typed.contains(words[1]) })?.meant
        else { return }
        if let name = meant.first(where: names.contains) {
            words[1] = name
        } else if meant.contains("create"), names.contains("set") {
            words.replaceSubrange(1...1, with: ["set", "--if-absent"])
        }
    }

    private static func translateArguments(_ words: inout [String]) {
        if ["get", "status", "members"].contains(words[0]) {
            for option in defaultOptions { words.replace(option, with: []) }
        }
        switch words[0] {
        case "get", "list", "delete", "count", "watch": translateKeyOptions(&words)
        case "lease" where words.count > 2 && words[1] == "grant" && words[2].first?.isNumber == true:
            words.insert("--ttl", at: 2)
        case "lease" where words.count > 2 && words[1] == "show": words.replace(["--keys"], with: [])
        case "task":
            rename(
                ["--queue": words.contains("claim") ? "--kinds" : "--kind", "--status": "--state"], in: &words
            )
        default: break
        }
    }

    private static func translateKeyOptions(_ words: inout [String]) {
        rename(
            words[0] == "watch" ? ["--rev": "--from", "--prev-kv": "--prev"] : ["--rev": "--revision"],
            in: &words)
        let hasKey: Bool = words.count > 1 && !words[1].hasPrefix("-")
        guard let flag = words.firstIndex(where: { $0 == "--prefix" || $0.hasPrefix("--prefix=") }) else {
            if hasKey, ["list", "count", "watch"].contains(words[0]) {
                words.insert(words[0] == "watch" ? "--key" : "--prefix", at: 1)
            }
            return
        }
        if words[0] == "get" { words[0] = words.contains("--count-only") ? "count" : "list" }
        // In etcdctl, --prefix takes no value.
        if words[flag] == "--prefix", flag + 1 == words.count || words[flag + 1].hasPrefix("--") {
            let followsFlag: Bool = ["--keys", "--count-only", "--dry-run", "--json"].contains(
                words[words.count - 2])
            if hasKey {
                words.insert(words.remove(at: flag), at: 1)
            } else if followsFlag {
                words.insert(words.remove(at: flag), at: words.count - 1)
            }
        }
        if words[0] == "count" { words.replace(["--count-only"], with: []) }
    }
}

extension ParsableCommand {
    static var allSubcommands: [any ParsableCommand.Type] {
        configuration.subcommands + configuration.groupedSubcommands.flatMap(\.subcommands)
    }
}

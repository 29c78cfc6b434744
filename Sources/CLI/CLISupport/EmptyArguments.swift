import ArgumentParser
import JSON

/// Rejects empty arguments and empty items of lists. They usually come from an unset shell variable, and must
/// not mean "all" or "none".
struct EmptyArguments {
    /// The arguments that are text to store, or for which the empty text is the documented "none".
    private static let realValues: Set<String> = [
        "<value>", "<message>", "<body>", "<reason>", "<result>", "<progress>", "--value", "--note",
        "--reason", "--leader-zone",
    ]
    /// The commands that only read, for which an empty `--prefix` selects all keys.
    private static let readers: Set<String> = ["list", "count", "watch", "export", "diff"]

    private var command: any ParsableCommand.Type
    private var path: [String] = []
    /// The arguments without the names of commands.
    private var words: [String]

    static func check(_ arguments: [String], below root: any ParsableCommand.Type) throws(CommandFailure) {
        // Reading a command's declarations takes milliseconds.
        guard arguments.contains(where: hasEmptyItem),
            !arguments.prefix(while: { $0 != "--" }).contains(where: ["--help", "-h"].contains)
        else { return }
        try EmptyArguments(arguments, below: root).check()
    }

    private init(_ arguments: [String], below root: any ParsableCommand.Type) {
        (command, words) = (root, arguments)
        while let index = words.firstIndex(where: { $0 == "--" || !$0.hasPrefix("-") }),
            let next = Self.subcommand(words[index], of: command)
        {
            words.remove(at: index)
            path.append(next._commandName)
            command = next
        }
        command = command.configuration.defaultSubcommand ?? command
    }

    private static func subcommand(_ word: String, of parent: any ParsableCommand.Type)
        -> (any ParsableCommand.Type)?
    {
        parent.allSubcommands.first { $0._commandName == word || $0.configuration.aliases.contains(word) }
    }

    /// Leaves every other mistake to the parser.
    private func check() throws(CommandFailure) {
        guard command.allSubcommands.isEmpty else { return }
        let declared: [JSONValue] = CommandOption.declarations(of: command)
        var positionals: [JSONValue] = declared.filter { $0["kind"]?.string == "positional" }
        var rest: ArraySlice<String> = words[...]
        var acceptsOptions: Bool = true
        while let word = rest.popFirst() {
            if acceptsOptions, word == "--" {
                acceptsOptions = false
                // The remaining arguments belong to another program.
                if positionals.last?["valueName"]?.string == "command" { return }
            } else if acceptsOptions, word.hasPrefix("-"), word != "-" {
                let name: Substring = word.prefix { $0 != "=" }
                guard let option = declared.first(where: { Self.names(of: $0).contains(String(name)) }) else {
                    return
                }
                guard option["kind"]?.string == "option" else { continue }
                let attached: String? = name == word ? nil : String(word[name.endIndex...].dropFirst())
                if let value = attached ?? rest.popFirst() { try check(value, of: String(name), option) }
            } else {
                let name: String = positionals.first?["valueName"]?.string ?? "argument"
                if positionals.first?["isRepeating"]?.bool == false { positionals.removeFirst() }
                try check(word, of: "<\(name)>", nil)
            }
        }
    }

    private func check(_ value: String, of name: String, _ option: JSONValue?) throws(CommandFailure) {
        guard !value.isEmpty else {
            let isAllKeys: Bool = name == "--prefix" && Self.readers.contains(path.joined(separator: " "))
            let removesSetting: Bool = option != nil && path == ["context", "set"]
            if isAllKeys || removesSetting || Self.realValues.contains(name) { return }
            throw .usage("\(name) is empty; is a variable unset?")
        }
        guard let option, let format = option["valueName"]?.string else { return }
        // A node splits each of its repeatable options at commas, as it does their variables.
        let isNodeList: Bool = ["serve", "dev"].contains(path[0]) && option["isRepeating"]?.bool == true
        // In `right,…=resource`, the resource is not a list.
        let list: String = format.contains("…=") ? String(value.prefix { $0 != "=" }) : value
        if format.contains(",…") || isNodeList, Self.hasEmptyItem(list) {
            throw .usage("\(name) has an empty item; is a variable unset?")
        }
    }

    private static func names(of declaration: JSONValue) -> [String] {
        (declaration["names"]?.elements ?? []).map {
            ($0["kind"]?.string == "long" ? "--" : "-") + ($0["name"]?.string ?? "")
        }
    }

    /// Items end at commas, and at the `=` of `--name=value` or `node=url`.
    private static func hasEmptyItem(_ text: String) -> Bool {
        text.utf8.split(omittingEmptySubsequences: false) { ",=".utf8.contains($0) }
            .contains { item in item.allSatisfy { " \t\r\n".utf8.contains($0) } }
    }
}

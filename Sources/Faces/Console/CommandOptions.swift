// Rules that hold for the options of every command, derived from their declarations.

package import ArgumentParser
import JSON

/// A long option or flag of a command.
package struct CommandOption {
    /// Without the dashes.
    package let name: String
    /// It takes no value.
    package let isFlag: Bool
    /// It is declared as an array, so the parser keeps every occurrence.
    let isRepeating: Bool
    /// Its value is a comma-separated list, which its help shows as in `<url,…>`.
    let isList: Bool

    /// The environment variable that stands for it in `parley serve`.
    package var variable: String { "PARLEY_" + name.uppercased().map { $0 == "-" ? "_" : $0 } }

    /// The options of a command. This takes milliseconds, so ordinary command lines avoid it.
    package static func all(of command: any ParsableArguments.Type) -> [CommandOption] {
        let arguments = (try? JSONValue(parsing: command._dumpHelp()))?["command"]?["arguments"]?.elements
        return (arguments ?? []).compactMap { argument in
            guard let name = argument["preferredName"]?["name"]?.string, name != "help", name != "version"
            else { return nil }
            return CommandOption(
                name: name, isFlag: argument["kind"]?.string == "flag",
                isRepeating: argument["isRepeating"]?.bool == true,
                isList: argument["valueName"]?.string?.hasSuffix(",…") == true)
        }
    }
}

/// A command line whose repeated options are resolved. The parser alone would silently keep the last value.
///
/// Lists are joined. Otherwise the last value wins, with a warning: scripts override their defaults that way.
package struct RepeatedOptions {
    private struct Occurrence {
        let name: String
        let value: String
        /// The index of the word that holds the value.
        let index: Int
    }

    /// The command line to parse.
    package private(set) var arguments: [String]
    package private(set) var warnings: [String] = []

    /// `options` is called only if a name occurs twice.
    package init(_ arguments: [String], options: () -> [CommandOption]) {
        self.arguments = arguments
        let repeated = Dictionary(grouping: Self.occurrences(in: arguments), by: \.name).filter {
            $0.value.count > 1
        }
        guard !repeated.isEmpty else { return }
        for option in options() where !option.isFlag && !option.isRepeating {
            guard let given = repeated[option.name], let last = given.last,
                given.contains(where: { $0.value != last.value })
            else { continue }
            let values = given.map(\.value)
            if option.isList, Self.areDisjoint(values) {
                let prefix = arguments[last.index].hasPrefix("--") ? "--\(option.name)=" : ""
                self.arguments[last.index] = prefix + values.filter { !$0.isEmpty }.joined(separator: ",")
            } else {
                warnings.append(
                    "--\(option.name) is given \(given.count) times"
                        + (option.isList ? " with overlapping lists" : "") + "; only the last value is used")
            }
        }
    }

    /// The parser never takes a word that begins with two dashes as a value. Words after `--` are no options.
    private static func occurrences(in arguments: [String]) -> [Occurrence] {
        let words = arguments.prefix { $0 != "--" }
        return words.indices.filter { words[$0].hasPrefix("--") }.compactMap { index in
            let word = words[index].unicodeScalars.dropFirst(2)
            if let equals = word.firstIndex(of: "=") {
                return Occurrence(
                    name: String(word[..<equals]), value: String(word[equals...].dropFirst()), index: index)
            }
            guard index + 1 < words.count else { return nil }
            return Occurrence(name: String(word), value: words[index + 1], index: index + 1)
        }
    }

    /// A list that names an item of an earlier one again, such as `n1` of `n1=url`, is meant to replace it.
    private static func areDisjoint(_ lists: [String]) -> Bool {
        let names = lists.flatMap { list in Set(list.split(separator: ",").map { $0.prefix { $0 != "=" } }) }
        return Set(names).count == names.count
    }
}

// Inspects the declared options of any command, for checks that apply to all commands.

package import ArgumentParser
import JSON

/// A long option or flag of a command.
package struct CommandOption {
    /// The name without the leading dashes.
    package let name: String
    /// Whether the option takes no value.
    package let isFlag: Bool
    /// Whether the option is declared as an array, so that the parser keeps every occurrence.
    let isRepeating: Bool

    /// The equivalent environment variable of `parley serve`.
    package var variable: String { "PARLEY_" + name.uppercased().map { $0 == "-" ? "_" : $0 } }

    /// Returns the options that a command declares. This takes milliseconds, so it is called only when a
    /// warning may be needed.
    package static func all(of command: any ParsableArguments.Type) -> [CommandOption] {
        declarations(of: command).compactMap { argument in
            guard let name = argument["preferredName"]?["name"]?.string, name != "help", name != "version"
            else { return nil }
            return CommandOption(
                name: name, isFlag: argument["kind"]?.string == "flag",
                isRepeating: argument["isRepeating"]?.bool == true)
        }
    }

    /// Returns the parser's description of each option, flag and positional argument.
    static func declarations(of command: any ParsableArguments.Type) -> [JSONValue] {
        (try? JSONValue(parsing: command._dumpHelp()))?["command"]?["arguments"]?.elements ?? []
    }
}

/// Finds options that are given more than once, of which the parser silently keeps only the last value, even
/// if the value is a comma-separated list.
///
/// A repetition is only a warning, because scripts repeat an option to override their defaults.
package enum RepeatedOptions {
    /// Returns a warning for each repeated option. `options` is called only if an option name occurs twice.
    package static func warnings(for arguments: [String], options: () -> [CommandOption]) -> [String] {
        let repeated = Dictionary(grouping: occurrences(in: arguments), by: \.name).filter {
            $0.value.count > 1
        }
        guard !repeated.isEmpty else { return [] }
        return options().filter { !$0.isFlag && !$0.isRepeating }.compactMap { option in
            guard let occurrences = repeated[option.name], Set(occurrences.map(\.value)).count > 1 else {
                return nil
            }
            return "--\(option.name) is given \(occurrences.count) times; only the last value is used"
        }
    }

    /// Returns the options in `arguments`. Any argument before `--` that starts with two dashes is an option,
    /// because the parser never accepts it as a value.
    package static func occurrences(in arguments: [String]) -> [(name: String, value: String)] {
        let argv = arguments.prefix { $0 != "--" }
        return argv.indices.filter { argv[$0].hasPrefix("--") }.compactMap { index in
            let word = argv[index].unicodeScalars.dropFirst(2)
            if let equals = word.firstIndex(of: "=") {
                return (String(word[..<equals]), String(word[equals...].dropFirst()))
            }
            return index + 1 < argv.count ? (String(word), argv[index + 1]) : nil
        }
    }
}

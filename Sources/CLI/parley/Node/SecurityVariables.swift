import CLISupport
import Primitives

/// Finds the security settings that a node would ignore. They usually come from a template with a typing
/// error or a missing value, and would leave the node less protected than its operator believes.
enum SecurityVariables {
    private static let prefix: String = "PARLEY_"
    private static let words: Set<Substring> = [
        "ALLOW", "AUDIT", "AUTH", "AUTHENTICATION", "CA", "CERT", "CORS", "INSECURE", "KEY", "NETWORKS",
        "PASSWORD", "PROXIES", "PUBLISH", "RECIPIENT", "RECIPIENTS", "SECRET", "SSL", "TLS", "TOKEN",
    ]

    /// Throws if one of the `NAME=value` lines is an empty or a misspelt security setting.
    static func check(_ lines: [String]) throws(CommandFailure) {
        let options: [CommandOption] = CommandOption.all(of: Serve.self)
        let settings: Set<String> = Set(options.map(\.variable).filter(concernsSecurity))
        for line in lines {
            let name: String = String(line.prefix { $0 != "=" })
            if settings.contains(name) {
                let items: [Substring] = line.dropFirst(name.count + 1)
                    .split(separator: ",", omittingEmptySubsequences: false)
                guard items.contains(where: { $0.allSatisfy(\.isWhitespace) }) else { continue }
                let problem: String = items.count == 1 ? "is empty" : "has an empty item"
                throw .usage("the environment variable \(name) \(problem): give it a value, or unset it")
            }
            let head: String = String(name.prefix { $0 != "_" })
            let meant: String = prefix + String(name.dropFirst(head.count + 1))
            // Other programs have such settings too, so their names must not count as typing errors.
            if settings.contains(meant), head.hasPrefix("P"), head.count >= 5,
                head.filter({ !prefix.contains($0) }).count <= 1,
                closestMatch(to: head, among: ["PARLEY"]) != nil
            {
                throw misspelt(name, meant: meant)
            }
        }
        for (name, match) in KnownVariables.unknown(in: lines, nodeOptions: { options })
        where concernsSecurity(name) || match.map(settings.contains) == true {
            throw misspelt(name, meant: match)
        }
    }

    private static func concernsSecurity(_ name: String) -> Bool {
        name.uppercased().split { !$0.isLetter }.contains(where: words.contains)
    }

    private static func misspelt(_ name: String, meant: String?) -> CommandFailure {
        .usage(
            "the environment variable \(Terminal.printable(Array(name.utf8))) is unknown, and looks like a "
                + "security setting" + (meant.map { "; did you mean \($0)?" } ?? ": correct or unset it"))
    }
}

import CLISupport
import Primitives

extension Serve {
    /// Whether the members are divided among several `--cluster` options. An option that overrides an earlier
    /// one has at least this node's name in common with it.
    static func dividesMembers(_ arguments: [String]) -> Bool {
        let options: [(name: String, value: String)] = RepeatedOptions.occurrences(in: arguments)
        let lists: [[String]] = options.filter { $0.name == "cluster" }.compactMap {
            try? members($0.value).map(\.name)
        }
        guard lists.count > 1, options.count(where: { $0.name == "name" }) <= 1 else { return false }
        return Set(lists.joined()).count == lists.joined().count
    }

    /// Warnings about settings that are accepted, but probably do not do what the operator expects.
    func warnings(_ environment: Environment) -> [String] {
        var warnings: [String] = []
        for variable in CommandOption.all(of: Self.self).map(\.variable) {
            guard let text = environment.verbatim(variable) else { continue }
            if text.isEmpty {
                // A deployment template with a missing value could otherwise silently drop the member list.
                warnings.append("the environment variable \(variable) is empty and counts as not set")
            } else if text.trimmingWhitespace() != text {
                warnings.append(
                    "the environment variable \(variable) begins or ends with white space or a line "
                        + "end, which is kept as part of the name or path")
            }
        }
        return warnings
    }
}

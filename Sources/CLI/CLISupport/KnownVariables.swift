// Finds misspelt environment variables, which would otherwise be ignored.

import Primitives

/// The `PARLEY_*` variables that Parley recognizes. A node's variables are derived from its options.
package enum KnownVariables {
    /// Settings of client commands.
    static let client = [
        "PARLEY_ENDPOINTS", "PARLEY_NS", "PARLEY_TIMEOUT", "PARLEY_AUTH_TOKEN",
        "PARLEY_TOKEN_FILE", "PARLEY_IDENTITY_FILE", "PARLEY_BINDING", "PARLEY_ROUTING",
        "PARLEY_CA", "PARLEY_CLIENT_CERT", "PARLEY_CLIENT_KEY", "PARLEY_CONTEXT", "PARLEY_CONTEXT_TOKEN",
    ]

    /// Variables that Parley sets for its child commands, or that Parley's tests set.
    private static let inherited: Set = [
        "PARLEY_LOCK", "PARLEY_ELECTION", "PARLEY_SEMAPHORE", "PARLEY_FENCE", "PARLEY_FENCING_TOKEN",
        "PARLEY_LEASE", "PARLEY_EVENT", "PARLEY_KEY", "PARLEY_REVISION", "PARLEY_JOB", "PARLEY_PART",
        "PARLEY_TASK_ID", "PARLEY_TASK_KIND", "PARLEY_TASK_ATTEMPT", "PARLEY_TASK_MAX_ATTEMPTS",
        "PARLEY_TASK_TOKEN", "PARLEY_AUTH_INHERITED", "PARLEY_RUN", "PARLEY_BIN", "PARLEY_PLANT",
        "PARLEY_SERVICE", "PARLEY_INSTANCE", "PARLEY_CONTEXT_LOGIN", "PARLEY_THREADS",
        // It gets an error of its own.
        "PARLEY_TOKEN",
    ]

    private static let prefix = "PARLEY_"
    /// The names that similar programs use.
    private static let synonyms: [String: String] = [
        "PORT": "LISTEN", "ADDR": "ENDPOINTS", "ADDRESS": "ENDPOINTS", "HTTP_ADDR": "ENDPOINTS",
        "HOST": "ENDPOINTS", "SERVER": "ENDPOINTS", "URL": "ENDPOINTS", "NAMESPACE": "NS",
        "HTTP_TOKEN": "AUTH_TOKEN", "CACERT": "CA",
    ]

    /// Returns a warning for each unknown variable among the `NAME=value` lines. Values may be secrets, and
    /// are not shown. `nodeOptions` is called only if some variable is not a client setting.
    package static func warnings(for lines: [String], nodeOptions: () -> [CommandOption]) -> [String] {
        unknown(in: lines, nodeOptions: nodeOptions).map { name, match in
            "the environment variable \(Terminal.printable(Array(name.utf8))) is unknown and ignored"
                + (match.map { "; did you mean \($0)?" } ?? "")
        }
    }

    /// Returns the unknown variables, each with the setting that it resembles.
    package static func unknown(in lines: [String], nodeOptions: () -> [CommandOption]) -> [(
        name: String, match: String?
    )] {
        let candidates = lines.compactMap { line -> String? in
            // An environment file saved on Windows has a byte order mark before its first name.
            guard line.drop(while: { $0 == "\u{feff}" }).prefix(6).uppercased() == "PARLEY" else {
                return nil
            }
            let name = String(line.prefix { $0 != "=" })
            let isKnown = client.contains(name) || inherited.contains(name)
            return isKnown || isServiceLink(name, value: line.dropFirst(name.count + 1)) ? nil : name
        }
        guard !candidates.isEmpty else { return [] }
        let settings = nodeOptions().map(\.variable) + client
        return candidates.sorted().filter { !settings.contains($0) }.compactMap { name in
            let normalized = String(
                name.drop { $0 == "\u{feff}" }.uppercased().map { "-. ".contains($0) ? "_" : $0 })
            guard normalized.hasPrefix(prefix) else { return nil }
            let match = suggestion(for: normalized, among: settings)
            // Don't warn about a name that has no `PARLEY_` prefix and resembles no setting: it is probably a
            // script's own variable.
            guard match != nil || name.hasPrefix(prefix) else { return nil }
            return (name: name, match: match)
        }
    }

    private static func suggestion(for name: String, among settings: [String]) -> String? {
        let arguments = name.split(separator: "_").dropFirst()
        if let synonym = synonyms[arguments.joined(separator: "_")] { return prefix + synonym }
        if settings.contains(name + "_FILE") { return name + "_FILE" }
        // Suggest settings whose names have the same words, or differ by one extra or missing word. This
        // catches mistakes such as PARLEY_CLUSTER_KEY and PARLEY_TLS_CERT_FILE.
        let similar = settings.filter { setting in
            let other = setting.split(separator: "_").dropFirst()
            return Set(other) == Set(arguments.filter { $0 != "FILE" && $0 != "PATH" }) || other == arguments
                || arguments.count > 1 && other.count == arguments.count + 1
                    && arguments.allSatisfy(other.contains)
        }
        if let shortest = similar.min(by: { $0.count < $1.count }) { return shortest }
        let names = settings.map { String($0.dropFirst(prefix.count)) }
        return closestMatch(to: String(name.dropFirst(prefix.count)), among: names).map { prefix + $0 }
    }

    /// Whether Kubernetes sets this variable for a Service named `parley` or `parley-…`.
    private static func isServiceLink(_ name: String, value: Substring) -> Bool {
        let arguments = name.split(separator: "_")
        if arguments.last == "PORT", ["tcp://", "udp://", "sctp://"].contains(where: value.hasPrefix) {
            return true
        }
        return zip(arguments, arguments.dropFirst()).contains { (first: Substring, second: Substring) in
            if first == "SERVICE" { return second == "HOST" || second == "PORT" }
            return first == "PORT" && UInt16(second) != nil
        }
    }
}

// Parses durations, sizes and other settings from the command line and the environment.

package import ArgumentParser
import Glibc
package import ParleyClient
package import Primitives

/// A duration such as `250ms`, `1.5s`, `1h30m` or `30d`; a bare number means seconds.
package struct DurationArgument: ExpressibleByArgument, Equatable {
    package var span: Instant.TimeAmount

    package init(_ span: Instant.TimeAmount) { self.span = span }

    package init?(argument: String) {
        guard let span = Instant.TimeAmount(parsing: Array(argument.utf8)),
            span.nanoseconds <= 1_000_000_000_000_000_000
        else { return nil }
        self.span = span
    }

    /// The value in whole seconds if that is exact, otherwise in milliseconds.
    package var defaultValueDescription: String {
        let milliseconds = span.milliseconds
        return milliseconds % 1000 == 0 ? "\(milliseconds / 1000)s" : "\(milliseconds)ms"
    }
}

/// Formats a count with a noun that has a regular plural, as in "1 key" and "2 keys".
package func formatCount(_ count: Int, _ noun: String) -> String {
    count == 1 ? "1 \(noun)" : "\(count) \(noun)s"
}

/// Formats a duration in its two largest units.
package func formatDuration(_ milliseconds: Double) -> String {
    if milliseconds < 1_000 { return "\((milliseconds * 10).rounded() / 10) ms" }
    let seconds = Int(min(milliseconds / 1_000, 1e12))
    switch seconds {
    case ..<60: return "\(seconds)s"
    case ..<3_600: return "\(seconds / 60)m\(seconds % 60)s"
    case ..<86_400: return "\(seconds / 3_600)h\(seconds / 60 % 60)m"
    default: return "\(seconds / 86_400)d\(seconds / 3_600 % 24)h"
    }
}

/// A number of bytes such as `4096`, `64MiB`, `1Gi` or `512MB`.
package struct ByteSize: ExpressibleByArgument, Equatable {
    package var bytes: Int

    package init(_ bytes: Int) { self.bytes = bytes }

    package init?(argument: String) {
        guard let bytes = parseByteCount(Array(argument.utf8)) else { return nil }
        self.bytes = bytes
    }

    /// The value in the largest unit that gives a whole number.
    package var defaultValueDescription: String {
        for (suffix, shift) in [("GiB", 30), ("MiB", 20), ("KiB", 10)]
        where bytes > 0 && bytes % (1 << shift) == 0 {
            return "\(bytes >> shift)\(suffix)"
        }
        return "\(bytes)"
    }
}

/// Environment variables, or a test's substitute for them.
package struct Environment: Sendable {
    private let lookUp: @Sendable (String) -> String?

    /// Looks variables up with `lookUp`.
    package init(_ lookUp: @escaping @Sendable (String) -> String?) { self.lookUp = lookUp }

    /// The variables of this process.
    package static let process = Environment { name in getenv(name).map { String(cString: $0) } }

    /// The variable's value; nil if it is unset or empty.
    package subscript(name: String) -> String? {
        lookUp(name).flatMap { $0.isEmpty ? nil : $0 }
    }

    /// Returns the variable's value, even if it is empty.
    package func verbatim(_ name: String) -> String? { lookUp(name) }

    /// Returns this environment without the given variables.
    package func without(_ names: String...) -> Environment {
        Environment { [lookUp] name in names.contains(name) ? nil : lookUp(name) }
    }

    /// Returns the flag's value, or else the value of the environment variable `name`, or else nil. Throws a
    /// usage error that names the variable if its value is invalid.
    package func value<Value: ExpressibleByArgument>(
        _ flag: Value?, _ name: String
    ) throws(CommandFailure) -> Value? {
        if let flag { return flag }
        guard let text = self[name] else { return nil }
        guard let value = Value(argument: text) ?? Value(argument: text.trimmingWhitespace()) else {
            throw Self.invalid(name, text, expected: Self.expectedFormat(of: Value.self))
        }
        return value
    }

    /// Returns true if the flag is given or its environment variable is true. All boolean settings are read
    /// through this function.
    package func flag(_ isGiven: Bool, _ name: String) throws(CommandFailure) -> Bool {
        guard !isGiven, let text = self[name] else { return isGiven }
        switch text.trimmingWhitespace().lowercased() {
        case "true", "1", "yes", "on": return true
        case "false", "0", "no", "off": return false
        default: throw Self.invalid(name, text, expected: "true or false (also 1, 0, yes, no, on, off)")
        }
    }

    private static func expectedFormat(of type: any ExpressibleByArgument.Type) -> String? {
        if type == DurationArgument.self { return "a duration such as 250ms, 30s, 1h30m or 30d" }
        if type == ByteSize.self { return "a size such as 64MiB, 1Gi or 512MB" }
        return type.allValueStrings.isEmpty ? nil : "one of " + type.allValueStrings.joined(separator: ", ")
    }

    private static func invalid(_ name: String, _ text: String, expected: String?) -> CommandFailure {
        .usage(
            "the value \"\(Terminal.printable(Array(text.utf8)))\" of the environment variable \(name) "
                + "is invalid" + (expected.map { "; expected \($0)" } ?? ""))
    }

    package func requestTimeout(_ flag: DurationArgument?) throws(CommandFailure) -> Instant.TimeAmount {
        let limit: Instant.TimeAmount = try value(flag, "PARLEY_TIMEOUT")?.span ?? .seconds(5)
        guard limit > .zero else { throw .usage("--timeout must be greater than zero") }
        return limit
    }

    /// Returns the endpoints from the flag, the environment or the local default, with the token from a file
    /// or the environment.
    package func endpoints(_ flag: String?, tokenFile: String? = nil, timeout: DurationArgument? = nil)
        throws(CommandFailure) -> [Endpoint]
    {
        let text = try value(flag, "PARLEY_ENDPOINTS") ?? "http://127.0.0.1:7071"
        switch Endpoint.list(text) {
        case .success(let endpoints):
            return try authenticated(endpoints, tokenFile: tokenFile, timeout: timeout)
        case .failure(let error):
            throw .usage("\(flag == nil ? "PARLEY_ENDPOINTS" : "--endpoints"): \(error)")
        }
    }

    /// Like ``endpoints(_:tokenFile:timeout:)``, but in the namespace that the flag or `PARLEY_NS` names.
    package func endpoints(
        _ flag: String?, namespace: String?, tokenFile: String? = nil, timeout: DurationArgument? = nil
    ) throws(CommandFailure) -> [Endpoint] {
        let nodes = try endpoints(flag, tokenFile: tokenFile, timeout: timeout)
        // A namespace in the URLs of a flag takes precedence over the variable.
        let isNamedByURL = flag != nil && nodes[0].namespace != nil
        // An empty variable is likely an unset one in a script, which must not reach the default namespace.
        guard let name = namespace ?? (isNamedByURL ? nil : verbatim("PARLEY_NS")) else { return nodes }
        let trimmed: String = name.trimmingWhitespace()
        guard !trimmed.isEmpty else {
            throw .usage("the namespace in --ns or PARLEY_NS is blank: name one, or default")
        }
        return nodes.map { $0.with(namespace: trimmed) }
    }

    /// Returns the comma-separated values of `flags` or, if there are no flags, of the environment variable
    /// `name`.
    package func list(_ flags: [String], _ name: String) -> [String] {
        let texts = flags.isEmpty ? [self[name] ?? ""] : flags
        return texts.flatMap { $0.split(separator: ",") }.map { $0.trimmingWhitespace() }.filter {
            !$0.isEmpty
        }
    }
}

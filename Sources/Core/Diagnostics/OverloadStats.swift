package import Primitives

/// A period in which a node shed requests, or made them wait for long.
package struct OverloadStats: DiagnosticCheck {
    private let namespace: String
    private let user: String?
    private let address: String?
    package var prefix: String?
    package var rejected: Int = 0
    package var longestWait: Instant.TimeAmount = .zero
    /// The flags of `parley limit set`. That command removes the limits that it does not name.
    package var limits: [(flag: String, value: Int?)] = []
    /// The time since the period began.
    package var age: Instant.TimeAmount = .zero

    package init(namespace: String, user: String?, address: String?) {
        self.namespace = namespace
        self.user = user
        self.address = address
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        let source: String = user.map { "the user '\($0)'" } ?? "anonymous clients at \(address ?? "")"
        let keys: String = prefix.map { ", mostly on \($0.debugDescription)" } ?? ""
        let name: String = shellQuoted(user ?? "*")
        let flags: [String] = limits.compactMap { flag, value in value.map { "--\(flag) \($0)" } }
        let arguments: [String] = user?.first == "-" ? flags + ["--", name] : [name] + flags
        return [
            Finding(
                .overloaded, .warning,
                "\(reporter.node) was overloaded in the last minute by \(source) in the namespace "
                    + "'\(namespace)'\(keys).",
                on: [reporter.node], since: reporter.ago(age),
                [
                    Evidence("namespace", namespace),
                    Evidence(user == nil ? "address" : "user", user ?? address),
                    Evidence("prefix", prefix), Evidence("rejected", rejected),
                    Evidence("longest_wait_ms", longestWait),
                ],
                effect:
                    "That source's requests wait or are rejected. Other clients keep their share.",
                next: "parley limit set " + arguments.joined(separator: " "))
        ]
    }
}

extension Finding {
    /// The finding for a reader who must not learn about other clients.
    package var withoutClients: Finding {
        guard code == Code.overloaded.rawValue else { return self }
        var finding: Finding = self
        finding.detail =
            "\(formatList(nodes)) was overloaded in the last minute; administrators see by which client."
        finding.evidence = []
        finding.next = "parley top"
        return finding
    }
}

/// Reports a node that other machines can reach, and that lacks a protection.
package struct ExposureStats: DiagnosticCheck {
    /// What the node does for other machines.
    package enum Effect: Sendable {
        /// With `--allow-insecure`, and without authentication.
        case servesAnyone
        /// With `--allow-insecure` and authentication: its TLS or its cluster key is optional.
        case servesPlainText
        /// With `--allow-insecure`, which authentication overrides for now.
        case servesUsers
        /// Without `--allow-insecure` and authentication.
        case servesNobody
    }

    private let addresses: [String]
    private let effect: Effect

    package init(addresses: [String], _ effect: Effect) {
        self.addresses = addresses
        self.effect = effect
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        let (node, list): (String, String) = (reporter.node, addresses.joined(separator: ", "))
        let evidence: [Evidence] = [Evidence("addresses", list)]
        let restart: String = "parley members check-stop \(node)  # then restart it without --allow-insecure"
        let finding: Finding =
            switch effect {
            case .servesAnyone:
                Finding(
                    .insecureAllowed, .warning, "\(node) has --allow-insecure, and authentication is off.",
                    on: [node], evidence,
                    effect: "Any client that reaches \(list) can read and change everything.",
                    next: "curl \(reporter.url)/help/security")
            case .servesPlainText:
                Finding(
                    .insecureAllowed, .warning,
                    "\(node) has --allow-insecure, so its TLS or its cluster key is optional.", on: [node],
                    evidence, effect: "Data and credentials may cross the network unencrypted.", next: restart
                )
            case .servesUsers:
                Finding(
                    .insecureAllowed, .notice, "\(node) has --allow-insecure, and no longer needs it.",
                    on: [node], evidence,
                    effect: "It would be open after the loss of its data, or without authentication.",
                    next: restart)
            case .servesNobody:
                Finding(
                    .localOnly, .warning, "Authentication is off, so \(node) serves only its own machine.",
                    on: [node], evidence,
                    effect: "Other clients of \(list) are rejected, and the node may refuse to restart.",
                    next: "parley auth enable  # on the machine of \(node)")
            }
        return [finding]
    }
}

/// Reports an issuer whose last discovery failed.
package struct IssuerStats: DiagnosticCheck {
    private let issuer: String
    private let failure: String

    package init(issuer: String, failure: String) {
        self.issuer = issuer
        self.failure = failure
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        [
            Finding(
                .issuerUnavailable, .warning, "The discovery of the issuer \(issuer) fails.",
                on: [reporter.node], [Evidence("failure", failure)],
                effect: "Its last keys stay in use. Tokens with a newer key cannot log in.",
                next: "parley issuer show \(issuer)")
        ]
    }
}

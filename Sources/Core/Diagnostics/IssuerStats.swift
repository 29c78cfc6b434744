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
                .issuerUnavailable, .warning, "Requests to the issuer \(issuer) fail.",
                on: [reporter.node], [Evidence("failure", failure)],
                effect: "Its last keys stay in use. Single sign-on and tokens with a newer key may fail.",
                next: "parley issuer show \(issuer)")
        ]
    }
}

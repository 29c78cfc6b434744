/// Reports a DNS port that may show no service.
package struct UnpublishedDNSStats: DiagnosticCheck {
    private let address: String

    package init(address: String) { self.address = address }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        [
            Finding(
                .dnsUnpublished, .warning,
                "Clients must authenticate, and the DNS port \(address) has no list of public services.",
                on: [reporter.node], [Evidence("address", address)],
                effect: "The port answers NXDOMAIN for every service.",
                next: "parley serve --dns-publish SERVICE  # with the node's other options")
        ]
    }
}

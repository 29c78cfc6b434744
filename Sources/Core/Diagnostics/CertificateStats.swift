package import Primitives

/// A certificate or CRL that a node uses, and when it expires.
package struct CertificateStats: DiagnosticCheck {
    package enum Kind: String {
        case certificate
        case intermediate = "intermediate certificate"
        case authority = "certificate authority"
        case crl = "revocation list (CRL)"
    }

    private let kind: Kind
    private let subject, file: String
    private let expiry, warningTime: WallTime

    /// For a CRL, `subject` is the issuer and `expiry` is the time of the next update.
    package init(
        _ kind: Kind = .certificate, subject: String = "", file: String, expiry: WallTime,
        warningTime: WallTime
    ) {
        (self.kind, self.subject, self.file) = (kind, subject, file)
        (self.expiry, self.warningTime) = (expiry, warningTime)
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        let remaining = Instant.TimeAmount.zero - reporter.since(expiry)
        guard reporter.since(warningTime) >= .zero else { return [] }
        let hasExpired = remaining <= .zero
        let name = kind == .certificate || subject.isEmpty ? "of" : "\(subject) on"
        let time =
            hasExpired
            ? "expired \(formatDuration(reporter.since(expiry))) ago"
            : "expires in \(formatDuration(remaining))"
        let effect =
            switch kind {
            case .certificate, .intermediate:
                "Once the certificate has expired, clients and other nodes reject this node."
            case .authority:
                "Once the authority has expired, all certificates that it has issued are rejected."
            case .crl:
                "Certificates in the CRL stay revoked, but this node does not learn of later revocations."
            }
        let command = kind == .crl ? "crl -nextupdate -noout -in" : "storeutl -noout -text -certs"
        return [
            Finding(
                .certificateEnds, hasExpired ? .critical : .warning,
                "The \(kind.rawValue) \(name) \(reporter.node) \(time).", on: [reporter.node],
                [Evidence("ends", expiry), Evidence("file", file)], effect: effect,
                next: "openssl \(command) \(shellQuoted(file))  # replace it; the node reloads the file")
        ]
    }
}

/// The state of a node's certificate from the cluster's secret.
package struct ClusterCertificateStats: DiagnosticCheck {
    private let authorities: [String]
    private let failure: String?
    private let expiry: WallTime

    /// `authorities` are fingerprints, of which the first one issues.
    package init(authorities: [String], failure: String?, expiry: WallTime) {
        self.authorities = authorities
        self.failure = failure
        self.expiry = expiry
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        var findings: [Finding] = []
        if let failure {
            let hasExpired: Bool = reporter.since(expiry) >= .zero
            findings.append(
                Finding(
                    .certificateInvalid, hasExpired ? .critical : .warning,
                    "On \(reporter.node): \(failure).", on: [reporter.node],
                    [Evidence("reason", failure), Evidence("ends", expiry)],
                    effect: "Unless this is corrected, clients and other nodes will lose this node.",
                    next: "parley doctor  # again, after correcting the cause; see /help/encryption"))
        }
        guard authorities.count > 1 else { return findings }
        let names: [Substring] = authorities.map { $0.prefix(15) }
        findings.append(
            Finding(
                .secretRotating, .notice,
                "\(reporter.node) uses the CA \(names[0]), and also trusts "
                    + "\(names.dropFirst().joined(separator: " and ")).", on: [reporter.node],
                [Evidence("authorities", authorities.joined(separator: " "))],
                effect: "Each of these secrets gives full access until the rotation is finished.",
                next: "parley doctor  # all nodes must show the same CAs before the next step"))
        return findings
    }
}

/// A CRL that is ignored because its signature does not verify.
package struct IgnoredCRLStats: DiagnosticCheck {
    private let reason: String

    /// `reason` names the file and the issuer.
    package init(reason: String) { self.reason = reason }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        [
            Finding(
                .certificateInvalid, .warning, "On \(reporter.node), \(reason).", on: [reporter.node],
                [Evidence("reason", reason)],
                effect: "The certificates that the ignored CRL revokes are still accepted.",
                next: "systemctl reload parley  # on \(reporter.node), after correcting the file")
        ]
    }
}

/// A certificate that peers or clients would reject, or changed TLS files that the node failed to reload.
package struct InvalidCertificateStats: DiagnosticCheck {
    private let reason: String
    private let isInUse: Bool

    /// `isInUse` is true if the problem is with the certificate in use, and false if it is with changed files
    /// that the node refused to load.
    package init(reason: String, isInUse: Bool) { (self.reason, self.isInUse) = (reason, isInUse) }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        [
            Finding(
                .certificateInvalid, isInUse ? .critical : .warning,
                isInUse
                    ? "On \(reporter.node), \(reason)."
                    : "\(reporter.node) did not reload its TLS files: \(reason).",
                on: [reporter.node], [Evidence("reason", reason)],
                effect: isInUse
                    ? "Other nodes or clients reject TLS connections with this node."
                    : "The node keeps using the previous TLS files until it restarts.",
                next: "systemctl reload parley  # on \(reporter.node), after correcting the file")
        ]
    }
}

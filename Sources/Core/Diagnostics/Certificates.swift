package import Primitives

/// A certificate or CRL that a node uses, and when it expires.
package struct CertificateFigures: Judged {
    package enum Kind: String {
        case certificate
        case intermediate = "intermediate certificate"
        case authority = "certificate authority"
        case crl = "revocation list (CRL)"
    }

    private let kind: Kind
    private let subject, file: String
    private let end, warningTime: WallTime

    /// `subject` is the issuer for a CRL, and `end` its next update.
    package init(
        _ kind: Kind = .certificate, subject: String = "", file: String, end: WallTime, warningTime: WallTime
    ) {
        (self.kind, self.subject, self.file) = (kind, subject, file)
        (self.end, self.warningTime) = (end, warningTime)
    }

    package func findings(by witness: Witness) -> [Finding] {
        let left = Instant.Span.zero - witness.since(end)
        guard witness.since(warningTime) >= .zero else { return [] }
        let hasExpired = left <= .zero
        let name = kind == .certificate || subject.isEmpty ? "of" : "\(subject) on"
        let time = hasExpired ? "expired \(words(witness.since(end))) ago" : "expires in \(words(left))"
        let effect =
            switch kind {
            case .certificate, .intermediate: "Once it has expired, clients and other nodes reject this node."
            case .authority: "Once it has expired, all certificates that it has issued are rejected."
            case .crl: "Its entries stay in force, but later revocations are unknown to this node."
            }
        let command = kind == .crl ? "crl -nextupdate -noout -in" : "storeutl -noout -text -certs"
        return [
            Finding(
                .certificateEnds, hasExpired ? .critical : .warning,
                "The \(kind.rawValue) \(name) \(witness.node) \(time).", on: [witness.node],
                [Fact("ends", end), Fact("file", file)], effect: effect,
                next: "openssl \(command) \(quoted(file))  # replace it; the node reloads the file")
        ]
    }
}

/// A CRL that is ignored because its signature does not verify.
package struct IgnoredCRLFigures: Judged {
    private let reason: String

    /// `reason` names the file and the issuer.
    package init(reason: String) { self.reason = reason }

    package func findings(by witness: Witness) -> [Finding] {
        [
            Finding(
                .certificateInvalid, .warning, "On \(witness.node), \(reason).", on: [witness.node],
                [Fact("reason", reason)], effect: "The certificates that it lists are still accepted.",
                next: "systemctl reload parley  # on \(witness.node), after correcting the file")
        ]
    }
}

/// A certificate that peers or clients would reject, or changed TLS files that the node failed to reload.
package struct InvalidCertificateFigures: Judged {
    private let reason: String
    private let isInUse: Bool

    /// `isInUse` is false for a rejected reload.
    package init(reason: String, isInUse: Bool) { (self.reason, self.isInUse) = (reason, isInUse) }

    package func findings(by witness: Witness) -> [Finding] {
        [
            Finding(
                .certificateInvalid, isInUse ? .critical : .warning,
                isInUse ? "On \(witness.node), \(reason)." : "\(witness.node) did not reload: \(reason).",
                on: [witness.node], [Fact("reason", reason)],
                effect: isInUse
                    ? "Other nodes or clients reject its connections."
                    : "It uses the previous files until it restarts.",
                next: "systemctl reload parley  # on \(witness.node), after correcting the file")
        ]
    }
}

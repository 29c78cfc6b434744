package import Diagnostics
import Primitives
import Security
import Telemetry

/// The metrics of the TLS files.
struct CertificateMetrics {
    private let certificateEnd, reloadFailed, crlDue: Metrics.Gauge
    private let expiries: [(option: String, kind: Expiry.Kind, gauge: Metrics.Gauge)]

    init(_ metrics: inout Metrics) {
        certificateEnd = metrics.gauge(
            "parley_certificate_end_timestamp_seconds",
            help: "Expiry of the node's certificate, in seconds since 1970; 0 if it has none.")
        reloadFailed = metrics.gauge(
            "parley_tls_reload_failed",
            help: "1 while changed TLS files are invalid and therefore not in use.")
        crlDue = metrics.gauge(
            "parley_tls_crl_due_timestamp_seconds",
            help: "When the first CRL is due for replacement, in seconds since 1970; 0 if there is none.")
        // The label is the option name, not the path, because the metrics may be public.
        let family = metrics.family(
            "parley_tls_expiry_timestamp_seconds", .gauge,
            help:
                """
                Earliest expiry time in each TLS file, by file and kind of item, in seconds since 1970; 0 if \
                there is none.
                """,
            labels: ["file", "kind"])
        let series: [(String, Expiry.Kind)] = [
            ("tls-cert", .certificate), ("tls-cert", .intermediate), ("tls-ca", .authority), ("tls-ca", .crl),
            ("tls-client-ca", .authority), ("tls-client-ca", .crl),
        ]
        expiries = series.map { ($0, $1, metrics.gauge(in: family, [$0, $1.rawValue])) }
    }

    func set(_ secrets: TLSCredentials, in metrics: inout Metrics) {
        let current = secrets.expiries
        for (option, kind, gauge) in expiries {
            let expiry = current.first { $0.option == option && $0.kind == kind }
            let seconds = (expiry?.time.milliseconds ?? 0) / 1_000
            metrics.set(gauge, to: seconds)
            if kind == .certificate { metrics.set(certificateEnd, to: seconds) }
        }
        let due = current.filter { $0.kind == .crl }.map(\.warningTime).min()
        metrics.set(crlDue, to: (due?.milliseconds ?? 0) / 1_000)
        metrics.set(reloadFailed, to: secrets.reloadFailure == nil ? 0 : 1)
    }
}

extension TLSCredentials {
    /// Returns the certificate checks for `parley doctor`.
    package func stats(hasPeers: Bool) -> [any DiagnosticCheck] {
        var stats: [any DiagnosticCheck] = expiries.filter { !$0.path.isEmpty }.map { expiry in
            let kind: CertificateStats.Kind =
                switch expiry.kind {
                case .certificate: .certificate
                case .intermediate: .intermediate
                case .authority: .authority
                case .crl: .crl
                }
            return CertificateStats(
                kind, subject: expiry.subject, file: expiry.path, expiry: expiry.time,
                warningTime: expiry.warningTime)
        }
        for problem in problems(hasPeers: hasPeers) {
            stats.append(InvalidCertificateStats(reason: problem.description, isInUse: true))
        }
        for reason in ignoredRevocationLists { stats.append(IgnoredCRLStats(reason: reason)) }
        if let fileFailure { stats.append(InvalidCertificateStats(reason: fileFailure, isInUse: false)) }
        if let cluster {
            stats.append(
                ClusterCertificateStats(
                    authorities: cluster.fingerprints, failure: cluster.failure, expiry: cluster.expiry))
        }
        return stats
    }
}

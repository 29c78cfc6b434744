import COpenSSL

/// Finds the CAs that follow from pinned fingerprints, among the certificates of an unverified server.
public enum AuthorityChain {
    /// Verifying takes quadratic time.
    private static let maxCertificates: Int = 256

    /// Returns `sha256:` and 64 hexadecimal digits in lower case; nil if the text is no such fingerprint.
    public static func fingerprint(_ text: String) -> String? {
        let lower: String = text.lowercased()
        let digits: Substring = lower.dropFirst("sha256:".count)
        return lower.hasPrefix("sha256:") && digits.utf8.count == 64 && digits.allSatisfy(\.isHexDigit)
            ? lower : nil
    }

    /// Returns the fingerprint of a node's public key in PEM. Throws if no certificate can be issued for it.
    public static func fingerprint(ofPublicKey pem: [UInt8]) throws(TLSError) -> String {
        try Certificate(for: try PEM(pem, source: "public_key").publicKey(), [], days: 0).fingerprint
    }

    /// Returns in PEM the certificates that have a pinned key, and the secrets' CAs that succeed one of them.
    public static func anchors(in pem: [UInt8], pinned: [String]) throws(TLSError) -> [UInt8] {
        defer { ERR_clear_error() }
        let all: [(certificate: Certificate, key: String)] =
            try PEM(pem, source: "the server's CAs").certificates().prefix(maxCertificates)
            .map { ($0, $0.fingerprint) }
        var trusted: Set<String> = Set(pinned)
        var pending: [Certificate] = all.filter { trusted.contains($0.key) }.map(\.certificate)
        while let issuer = pending.popLast() {
            // The certificate of a node or a user has the same issuer, but must not pass its trust on.
            for (link, key) in all
            where !trusted.contains(key) && link.namesClusterAuthority && X509_check_ca(link.pointer) == 1
                && X509_verify(link.pointer, X509_get0_pubkey(issuer.pointer)) == 1
            {
                trusted.insert(key)
                pending.append(link)
            }
        }
        var anchors: [UInt8] = []
        for (certificate, key) in all where trusted.contains(key) {
            let isRoot: Bool = X509_verify(certificate.pointer, X509_get0_pubkey(certificate.pointer)) == 1
            if isRoot || !certificate.namesClusterAuthority { anchors += try certificate.pem() }
        }
        return anchors
    }
}

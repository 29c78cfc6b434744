import COpenSSL
import Platform
import Primitives
import Text

/// The content of a secret file: one secret, or several during a rotation. Each determines a certificate
/// authority. The first one issues certificates, and all are trusted.
///
/// A secret is `parley-secret-TIME-RANDOM-CHECK`: its creation in milliseconds since 1970, 64 hexadecimal
/// digits, and the first 8 digits of the SHA-256 of the text before the last hyphen.
public struct ClusterSecret: Sendable, Equatable, CustomReflectable {
    /// For how many days a node's certificate is valid.
    public static let certificateDays: Int = 30
    private static let prefix: String = "parley-secret-"
    private static let maxSecrets: Int = 4

    private struct Authority: Sendable {
        let createdAt: UInt64
        let key: PrivateKey
        let certificate: Certificate
    }

    private let all: [Authority]
    /// The authorities' certificates in PEM, in the file's order.
    public let authorities: [UInt8]

    /// Returns a new secret.
    public static func generate() -> String {
        let text: String = "\(prefix)\(Clock.wallTime().milliseconds)-\(digits(Crypto.random(32)))"
        return "\(text)-\(check(text))"
    }

    /// Reads a secret file.
    public init(file path: String) throws(TLSError) {
        let file: PEMFile = PEMFile("secret file", path)
        try self.init(try file.bytes(), source: file.description)
    }

    /// Parses the content of a secret file. `source` names it in errors, which never quote the content.
    public init(_ bytes: [UInt8], source: String) throws(TLSError) {
        let lines: [Substring] = secretText(bytes).split(whereSeparator: \.isWhitespace)
        var all: [Authority] = []
        for (index, line) in lines.prefix(Self.maxSecrets + 1).enumerated() {
            let place: String = "cannot use \(source): \(index == 0 ? "it" : "its secret \(index + 1)")"
            let authority: Authority = try Self.authority(of: line, at: place)
            if !all.contains(where: { $0.certificate.fingerprint == authority.certificate.fingerprint }) {
                all.append(authority)
            }
        }
        guard (1...Self.maxSecrets).contains(lines.count) else {
            let reason: String = lines.isEmpty ? "it is empty" : "it has more than \(Self.maxSecrets) secrets"
            throw TLSError(line: "cannot use \(source): \(reason)")
        }
        var authorities: [UInt8] = []
        for authority in all { authorities += try authority.certificate.pem() }
        self.all = all
        self.authorities = authorities
    }

    /// The authorities' fingerprints, in the file's order.
    public var fingerprints: [String] { all.map(\.certificate.fingerprint) }

    /// A mirror without children, which hides the keys from `dump`.
    public var customMirror: Mirror { Mirror(self, children: []) }

    /// Whether both have the same secrets in the same order.
    public static func == (left: ClusterSecret, right: ClusterSecret) -> Bool {
        left.fingerprints == right.fingerprints
    }

    /// Splits a PEM file into its certificates, each with `sha256:` and the digest of its public key.
    public static func split(authorities pem: [UInt8], source: String) throws(TLSError)
        -> [(fingerprint: String, pem: [UInt8])]
    {
        var parts: [(fingerprint: String, pem: [UInt8])] = []
        for certificate in try PEM(pem, source: source).certificates() {
            parts.append((certificate.fingerprint, try certificate.pem()))
        }
        return parts
    }

    /// Returns a new private key for a node, and its public key, both in PEM.
    public static func makeNodeKey() throws(TLSError) -> (key: [UInt8], publicKey: [UInt8]) {
        let key: PrivateKey = try PrivateKey()
        return (try key.pem(), try captureOutput { PEM_write_bio_PUBKEY($0, key.pointer) })
    }

    /// Issues the certificate chain of a node that lacks the secret, for a public key in PEM. Its peers also
    /// require the peer secret of it.
    public func issueCertificate(publicKey: [UInt8], name: String, hosts: [String]) throws(TLSError)
        -> [UInt8]
    {
        try chain(for: try PEM(publicKey, source: "the node's key").publicKey(), name, hosts, units: [])
    }

    /// Issues the certificate of a node that has the secret.
    func makeNodeKeyPair(name: String, hosts: [String]) throws(TLSError) -> KeyPair {
        let key: PrivateKey = try PrivateKey()
        let certificate: [UInt8] = try chain(for: key, name, hosts, units: [ClientCertificate.holderUnit])
        return KeyPair(certificate: certificate, key: try key.pem())
    }

    /// Issues a client certificate that authenticates an administrator, for as long as the nodes trust the
    /// first secret.
    public func makeAdministratorKeyPair(validFor seconds: Int) throws(TLSError) -> KeyPair {
        let key: PrivateKey = try PrivateKey()
        let issued: Certificate = try Certificate(
            for: key, [("OU", ClientCertificate.holderUnit), ("CN", "root")], days: 0)
        try issued.setValidity(seconds: seconds)
        try issued.addUsage(hosts: nil, issuer: all[0].certificate)
        try issued.sign(by: all[0].certificate, all[0].key)
        return KeyPair(certificate: try issued.pem(), key: try key.pem())
    }

    private func chain(for key: PrivateKey, _ name: String, _ hosts: [String], units: [String])
        throws(TLSError) -> [UInt8]
    {
        guard !hosts.isEmpty, hosts.allSatisfy(CertificateAuthority.isHost) else {
            throw TLSError(line: "a certificate needs valid host names or addresses")
        }
        let seconds: Int = Self.certificateDays * 86_400
        let names: [(String, String)] = ([ClientCertificate.nodeUnit] + units).map { ("OU", $0) }
        let leaf: Certificate = try Certificate(for: key, names + [("CN", name)], days: 0)
        try leaf.setValidity(seconds: seconds)
        try leaf.addUsage(hosts: hosts, issuer: all[0].certificate)
        try leaf.sign(by: all[0].certificate, all[0].key)
        return try leaf.pem() + links(validFor: seconds)
    }

    /// Returns in PEM what leads from an older authority to the first one, also once the older secret is
    /// gone: all authorities, and the links between them. It is empty if the first secret is the oldest.
    public func succession() throws(TLSError) -> [UInt8] {
        let pem: [UInt8] = try links(validFor: Self.certificateDays * 86_400)
        return pem.isEmpty ? [] : authorities + pem
    }

    private func links(validFor seconds: Int) throws(TLSError) -> [UInt8] {
        var pem: [UInt8] = []
        // Each older authority certifies the next, so that its clients keep working. The reverse would let
        // a secret that was removed issue certificates under its successor.
        let older: [Authority] = all.filter { $0.createdAt < all[0].createdAt }
            .sorted { $0.createdAt > $1.createdAt }
        for (subject, issuer) in zip([all[0]] + older, older) {
            let link: Certificate = try Self.authorityCertificate(for: subject.key)
            try link.setValidity(seconds: seconds)
            try link.add(NID_authority_key_identifier, "keyid", issuer: issuer.certificate)
            try link.sign(by: issuer.certificate, issuer.key)
            pem += try link.pem()
        }
        return pem
    }

    private static func check(_ text: String) -> String {
        digits(Crypto.digest(Array(text.utf8)).prefix(4))
    }

    private static func authority(of line: Substring, at place: String) throws(TLSError) -> Authority {
        guard line.hasPrefix(prefix) else {
            throw TLSError(line: "\(place) is not a secret that `parley secret` has printed")
        }
        let parts: [Substring] = line.dropFirst(prefix.count)
            .split(separator: "-", omittingEmptySubsequences: false)
        guard parts.count == 3, let createdAt = UInt64(parts[0]), parts[1].utf8.count == 64,
            parts[1].allSatisfy(\.isHexDigit), Set(parts[1]).count >= 8,
            parts[2] == check("\(prefix)\(parts[0])-\(parts[1])")
        else { throw TLSError(line: "\(place) is truncated or mistyped") }
        let key: PrivateKey = try deriveKey(from: Array(line.utf8))
        let certificate: Certificate = try authorityCertificate(for: key)
        // RFC 5280 reserves this end for a certificate that never expires.
        guard ASN1_TIME_set_string_X509(X509_getm_notBefore(certificate.pointer), "19700101000000Z") == 1,
            ASN1_TIME_set_string_X509(X509_getm_notAfter(certificate.pointer), "99991231235959Z") == 1
        else { throw TLSError("cannot create a certificate") }
        try certificate.sign(by: certificate, key)
        return Authority(createdAt: createdAt, key: key, certificate: certificate)
    }

    /// Derives a P-256 key by rejection sampling (FIPS 186-5, A.2.2). One candidate in 2³² is rejected.
    private static func deriveKey(from secret: [UInt8]) throws(TLSError) -> PrivateKey {
        // An ECPrivateKey of RFC 5915, from which OpenSSL computes the public key.
        let head: [UInt8] = [0x30, 0x31, 0x02, 0x01, 0x01, 0x04, 0x20]
        let curve: [UInt8] = [0xa0, 0x0a, 0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07]
        let order: String = "ffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551"
        for attempt in 0..<8 {
            let scalar: [UInt8] = Crypto.hkdf(secret, salt: [], info: "parley cluster authority \(attempt)")
            guard digits(scalar) < order, scalar.contains(where: { $0 != 0 }) else { continue }
            let pointer: OpaquePointer? = (head + scalar + curve).withUnsafeBufferPointer { der in
                var cursor: UnsafePointer<UInt8>? = der.baseAddress
                return d2i_PrivateKey(EVP_PKEY_EC, nil, &cursor, der.count)
            }
            ERR_clear_error()
            if let pointer { return PrivateKey(owning: pointer) }
        }
        throw TLSError("cannot derive a key from the secret")
    }

    /// Returns an unsigned certificate whose subject depends only on the key.
    private static func authorityCertificate(for key: PrivateKey) throws(TLSError) -> Certificate {
        let label: Substring = try Certificate(for: key, [], days: 0).fingerprint.suffix(64).prefix(16)
        let certificate: Certificate = try Certificate(
            for: key, [("OU", ClientCertificate.authorityUnit), ("CN", "Parley \(label)")], days: 0)
        try certificate.addAuthorityUsage()
        return certificate
    }
}

extension Certificate {
    /// `sha256:` and the digest of the SubjectPublicKeyInfo.
    var fingerprint: String {
        let der: [UInt8]? = try? captureOutput { i2d_PUBKEY_bio($0, X509_get0_pubkey(pointer)) }
        return "sha256:" + digits(Crypto.digest(der ?? []))
    }

    /// Whether the issuer's name is that of a secret's authority. This verifies nothing.
    var namesClusterAuthority: Bool { Self.isClusterAuthority(X509_get_issuer_name(pointer)) }

    static func isClusterAuthority(_ name: OpaquePointer?) -> Bool {
        values(of: NID_organizationalUnitName, in: name).contains(ClientCertificate.authorityUnit)
    }

    /// The start is a day ago, because a certificate is used at once, also towards a clock that is behind.
    fileprivate func setValidity(seconds: Int) throws(TLSError) {
        guard X509_gmtime_adj(X509_getm_notBefore(pointer), -86_400) != nil,
            X509_gmtime_adj(X509_getm_notAfter(pointer), seconds) != nil
        else { throw TLSError("cannot create a certificate") }
    }
}

private func digits(_ bytes: some Sequence<UInt8>) -> String {
    bytes.map { hexadecimal(UInt64($0), digits: 2) }.joined()
}

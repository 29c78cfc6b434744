// Reference-counted wrappers for OpenSSL objects.

import COpenSSL
import Glibc
import Primitives

/// An X.509 certificate. It is never changed once shared, so threads may read it together.
final class Certificate: @unchecked Sendable, Hashable {
    let pointer: OpaquePointer

    init(owning pointer: OpaquePointer) { self.pointer = pointer }

    deinit { X509_free(pointer) }

    /// Returns the certificates of a `STACK_OF(X509)`.
    static func all(in stack: OpaquePointer?) -> [Certificate] {
        (0..<max(0, OPENSSL_sk_num(stack))).compactMap { retain(OpaquePointer(OPENSSL_sk_value(stack, $0))) }
    }

    /// Returns the chain that a peer has sent, leaf first, from inside a verification callback.
    static func presented(in context: OpaquePointer?) -> [Certificate] {
        guard let leaf = retain(X509_STORE_CTX_get0_cert(context)) else { return [] }
        return [leaf] + all(in: X509_STORE_CTX_get0_untrusted(context)).filter { $0 != leaf }
    }

    private static func retain(_ pointer: OpaquePointer?) -> Certificate? {
        guard let pointer, X509_up_ref(pointer) == 1 else { return nil }
        return Certificate(owning: pointer)
    }

    /// Lends certificates to OpenSSL as a `STACK_OF(X509)`.
    static func withStack<Result>(
        of certificates: some Sequence<Certificate>, _ body: (OpaquePointer?) -> Result
    ) -> Result {
        let stack = OPENSSL_sk_new_null()
        defer { OPENSSL_sk_free(stack) }
        for certificate in certificates { OPENSSL_sk_push(stack, UnsafeRawPointer(certificate.pointer)) }
        return withExtendedLifetime(certificates) { body(stack) }
    }

    static func == (left: Certificate, right: Certificate) -> Bool {
        X509_cmp(left.pointer, right.pointer) == 0
    }

    func hash(into hasher: inout Hasher) {
        let serial = X509_get0_serialNumber(pointer)
        hasher.combine(
            bytes: .init(start: ASN1_STRING_get0_data(serial), count: Int(ASN1_STRING_length(serial))))
    }

    var notBefore: WallTime { wallTime(X509_get0_notBefore(pointer)) ?? WallTime(milliseconds: 0) }
    var notAfter: WallTime { wallTime(X509_get0_notAfter(pointer)) ?? WallTime(milliseconds: 0) }

    /// Identifies the certificate in a log line: its subject, or else its first alternative name.
    var displayName: String {
        let subject = format(X509_get_subject_name(pointer))
        guard subject.isEmpty, let name = alternativeNames.first else { return subject }
        return String(decoding: name.utf8.prefix(128).filter { (33..<127).contains($0) }, as: UTF8.self)
    }

    /// Whether a client would accept this certificate for the given DNS name or IP address.
    func isValid(forHost host: String) -> Bool {
        defer { ERR_clear_error() }
        let asAddress = X509_check_ip_asc(pointer, host, 0)
        return (asAddress == -2 ? X509_check_host(pointer, host, 0, 0, nil) : asAddress) == 1
    }

    /// Returns the values of one attribute of the subject, such as `NID_commonName`.
    func subject(_ attribute: Int32) -> [String] {
        Self.values(of: attribute, in: X509_get_subject_name(pointer))
    }

    static func values(of attribute: Int32, in name: OpaquePointer?) -> [String] {
        var values: [String] = []
        var index = X509_NAME_get_index_by_NID(name, attribute, -1)
        while index >= 0 {
            if let value = text(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(name, index))) {
                values.append(value)
            }
            index = X509_NAME_get_index_by_NID(name, attribute, index)
        }
        return values
    }

    /// The DNS names and URIs among the subject alternative names.
    var alternativeNames: [String] { alternativeNames(ofTypes: [GEN_DNS, GEN_URI]).compactMap(\.self) }

    /// Returns each subject alternative name as text, or nil for one of another type.
    func alternativeNames(ofTypes types: [Int32]) -> [String?] {
        guard let names = OpaquePointer(X509_get_ext_d2i(pointer, NID_subject_alt_name, nil, nil)) else {
            return []
        }
        defer { GENERAL_NAMES_free(names) }
        return (0..<OPENSSL_sk_num(names)).map { index -> String? in
            var type: Int32 = 0
            let name = OPENSSL_sk_value(names, index).assumingMemoryBound(to: GENERAL_NAME.self)
            guard let value = GENERAL_NAME_get0_value(name, &type), types.contains(type) else {
                return nil
            }
            let string = value.assumingMemoryBound(to: ASN1_STRING.self)
            return type == GEN_IPADD ? address(string) : text(string)
        }
    }
}

/// A private key. It is never changed, so threads may use it together.
final class PrivateKey: @unchecked Sendable {
    let pointer: OpaquePointer

    init(owning pointer: OpaquePointer) { self.pointer = pointer }

    deinit { EVP_PKEY_free(pointer) }

    func belongs(to certificate: Certificate) -> Bool {
        defer { ERR_clear_error() }
        return X509_check_private_key(certificate.pointer, pointer) == 1
    }
}

/// A certificate revocation list (CRL). Threads may share it, because its only mutation is OpenSSL's lazy
/// sorting of the entries, which takes a lock.
final class RevocationList: @unchecked Sendable, Equatable {
    let pointer: OpaquePointer

    init(owning pointer: OpaquePointer) { self.pointer = pointer }

    deinit { X509_CRL_free(pointer) }

    static func == (left: RevocationList, right: RevocationList) -> Bool {
        X509_CRL_match(left.pointer, right.pointer) == 0
    }

    var thisUpdate: WallTime { wallTime(X509_CRL_get0_lastUpdate(pointer)) ?? WallTime(milliseconds: 0) }
    var nextUpdate: WallTime? { wallTime(X509_CRL_get0_nextUpdate(pointer)) }
    var issuerName: String { format(X509_CRL_get_issuer(pointer)) }

    /// Whether this CRL has an entry for the certificate.
    func lists(_ certificate: Certificate) -> Bool {
        var entry: OpaquePointer?
        return X509_CRL_get0_by_cert(pointer, &entry, certificate.pointer) == 1
    }

    func hasIssuerName(of authority: Certificate) -> Bool {
        X509_NAME_cmp(X509_CRL_get_issuer(pointer), X509_get_subject_name(authority.pointer)) == 0
    }

    /// Whether the authority signed this CRL. The signature distinguishes authorities that have the same
    /// name.
    func isSigned(by authority: Certificate) -> Bool {
        defer { ERR_clear_error() }
        return X509_CRL_verify(pointer, X509_get0_pubkey(authority.pointer)) == 1
    }

    /// Whether this CRL is a full CRL that is later than `other` and has the same issuer and scope. The
    /// caller checks the signatures.
    func supersedes(_ other: RevocationList) -> Bool {
        let keys = [self, other].compactMap { $0.extensionValue(NID_authority_key_identifier) }
        guard X509_CRL_cmp(pointer, other.pointer) == 0, keys.first == keys.last,
            extensionValue(NID_delta_crl) == nil,
            extensionValue(NID_issuing_distribution_point)
                == other.extensionValue(NID_issuing_distribution_point)
        else { return false }
        guard thisUpdate == other.thisUpdate else { return thisUpdate > other.thisUpdate }
        // If both CRLs were issued at the same time, the higher CRL number wins. The numbers can be compared
        // as DER bytes, because those sort like the non-negative values.
        guard let number = extensionValue(NID_crl_number), let earlier = other.extensionValue(NID_crl_number)
        else { return false }
        return earlier.lexicographicallyPrecedes(number)
    }

    private func extensionValue(_ identifier: Int32) -> [UInt8]? {
        let index = X509_CRL_get_ext_by_NID(pointer, identifier, -1)
        guard index >= 0, let value = X509_EXTENSION_get_data(X509_CRL_get_ext(pointer, index)) else {
            return nil
        }
        let count = Int(ASN1_STRING_length(value))
        return Array(UnsafeBufferPointer(start: ASN1_STRING_get0_data(value), count: count))
    }
}

/// A certificate with its intermediates and its private key.
struct Identity: Sendable, Equatable {
    /// The certificate chain, with the leaf certificate first.
    let chain: [Certificate]
    private let key: PrivateKey

    var leaf: Certificate { chain[0] }

    init(certificate: inout PEMFile, key: inout PEMFile, force: Bool = false) throws(TLSError) {
        try self.init(certificate: try certificate.read(force: force), key: try key.read(force: force))
    }

    init(certificate: PEM, key: PEM) throws(TLSError) {
        var chain = try certificate.certificates()
        let privateKey = try key.privateKey()
        guard let index = chain.firstIndex(where: privateKey.belongs) else {
            throw TLSError(line: "cannot use \(key.source): key values mismatch with \(certificate.source)")
        }
        chain.insert(chain.remove(at: index), at: 0)
        (self.chain, self.key) = (chain, privateKey)
    }

    static func == (left: Identity, right: Identity) -> Bool { left.chain == right.chain }

    func keyPair() throws(TLSError) -> KeyPair {
        var pem: [UInt8] = []
        for certificate in chain { pem += try certificate.pem() }
        return KeyPair(certificate: pem, key: try key.pem())
    }

    /// Presents this identity on a connection, if the other side has named a secret's authority among those
    /// that it trusts (RFC 8446, 4.2.4). Returns the result for `SSL_CTX_set_cert_cb`.
    func presentIfRequested(on connection: OpaquePointer?) -> Int32 {
        let names: OpaquePointer? = SSL_get0_peer_CA_list(connection)
        let isRequested: Bool = (0..<max(0, OPENSSL_sk_num(names))).contains {
            Certificate.isClusterAuthority(OpaquePointer(OPENSSL_sk_value(names, $0)))
        }
        guard isRequested else { return 1 }
        SSL_certs_clear(connection)
        return Certificate.withStack(of: chain.dropFirst()) {
            SSL_use_cert_and_key(connection, leaf.pointer, key.pointer, $0, 1)
        }
    }

    /// Installs the identity in an `SSL_CTX`. Returns false on failure, for example if the key is too weak.
    func install(in context: OpaquePointer) -> Bool {
        Certificate.withStack(of: chain.dropFirst()) {
            // Pass nil if there are no intermediates. An empty list would stop OpenSSL from completing the
            // chain itself.
            SSL_CTX_use_cert_and_key(context, leaf.pointer, key.pointer, chain.count > 1 ? $0 : nil, 1) == 1
        }
    }
}

private func address(_ string: UnsafePointer<ASN1_STRING>) -> String? {
    let bytes = UnsafeBufferPointer(
        start: ASN1_STRING_get0_data(string), count: Int(ASN1_STRING_length(string)))
    if bytes.count == 4 { return bytes.map { String($0) }.joined(separator: ".") }
    guard bytes.count == 16 else { return nil }
    let groups: [Int] = stride(from: 0, to: 16, by: 2).map { Int(bytes[$0]) * 256 + Int(bytes[$0 + 1]) }
    return groups.map { String($0, radix: 16) }.joined(separator: ":")
}

private func wallTime(_ time: UnsafePointer<ASN1_TIME>?) -> WallTime? {
    var parts = tm()
    guard let time, ASN1_TIME_to_tm(time, &parts) == 1 else { return nil }
    return WallTime(milliseconds: Int64(timegm(&parts)) * 1_000)
}

private func text(_ string: UnsafePointer<ASN1_STRING>?) -> String? {
    var bytes: UnsafeMutablePointer<UInt8>?
    let count = ASN1_STRING_to_UTF8(&bytes, string)
    guard count >= 0, let bytes else { return nil }
    defer { CRYPTO_free(bytes, #file, #line) }
    return String(decoding: UnsafeBufferPointer(start: bytes, count: Int(count)), as: UTF8.self)
}

/// Formats a distinguished name, with control characters escaped.
private func format(_ name: OpaquePointer?) -> String {
    withUnsafeTemporaryAllocation(of: CChar.self, capacity: 256) { buffer in
        X509_NAME_oneline(name, buffer.baseAddress, 256).map { String(cString: $0) } ?? ""
    }
}

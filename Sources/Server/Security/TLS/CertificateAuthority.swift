import COpenSSL
public import Primitives

/// A certificate and its private key, in PEM.
public struct KeyPair: Sendable, Equatable {
    /// The certificate.
    public let certificate: [UInt8]
    /// The private key. Anyone who has it can authenticate as the certificate's subject.
    public let key: [UInt8]

    /// Creates a key pair from the contents of PEM files.
    public init(certificate: [UInt8], key: [UInt8]) { (self.certificate, self.key) = (certificate, key) }
}

/// A minimal certificate authority, for deployments that have none.
public struct CertificateAuthority {
    /// The subject of a certificate.
    public enum Subject: Sendable, Equatable {
        /// A node that is reached at these host names and addresses.
        case node(name: String, hosts: [String])
        /// A user.
        case client(name: String)
    }

    /// The authority's own certificate and key.
    public let keyPair: KeyPair
    private let certificate: Certificate
    private let key: PrivateKey

    /// Creates a new self-signed authority.
    public init(named name: String, days: Int) throws(TLSError) {
        let key = try PrivateKey()
        let certificate = try Certificate(for: key, [("CN", name)], days: days)
        try certificate.addAuthorityUsage()
        try certificate.sign(by: certificate, key)
        keyPair = KeyPair(certificate: try certificate.pem(), key: try key.pem())
        (self.certificate, self.key) = (certificate, key)
    }

    /// Loads an existing authority.
    public init(_ keyPair: KeyPair) throws(TLSError) {
        certificate = try PEM(keyPair.certificate, source: "the authority's certificate").certificates()[0]
        key = try PEM(keyPair.key, source: "the authority's key").privateKey()
        guard key.belongs(to: certificate) else {
            throw TLSError(line: "the authority's key does not belong to its certificate")
        }
        self.keyPair = keyPair
    }

    /// When the authority's own certificate expires.
    public var expiry: WallTime { certificate.notAfter }

    /// Issues a certificate with a new key. It expires no later than the authority.
    public func makeKeyPair(for subject: Subject, days: Int) throws(TLSError) -> KeyPair {
        let key = try PrivateKey()
        let names: [(String, String)] =
            switch subject {
            case .node(let name, _): [("OU", ClientCertificate.nodeUnit), ("CN", name)]
            case .client(let name): [("CN", name)]
            }
        let issued = try Certificate(for: key, names, days: days)
        switch subject {
        case .node(_, let hosts): try issued.addUsage(hosts: hosts, issuer: certificate)
        case .client: try issued.addUsage(hosts: nil, issuer: certificate)
        }
        if issued.notAfter > expiry,
            X509_set1_notAfter(issued.pointer, X509_get0_notAfter(certificate.pointer)) != 1
        {
            throw TLSError("cannot create a certificate")
        }
        try issued.sign(by: certificate, self.key)
        return KeyPair(certificate: try issued.pem(), key: try key.pem())
    }

    /// Returns the subject of an existing certificate, for its renewal. Returns nil unless this authority has
    /// signed it and can issue the same names again.
    public func subject(of pem: [UInt8], source: String) throws(TLSError) -> Subject? {
        let issued = try PEM(pem, source: source).certificates()[0]
        defer { ERR_clear_error() }
        guard issued != certificate, X509_verify(issued.pointer, key.pointer) == 1,
            let name = issued.subject(NID_commonName).first
        else { return nil }
        let names = issued.alternativeNames(ofTypes: [GEN_DNS, GEN_IPADD])
        let units = issued.subject(NID_organizationalUnitName)
        if units.isEmpty, names.isEmpty { return .client(name: name) }
        let hosts = names.compactMap(\.self).filter(Self.isHost)
        guard units == [ClientCertificate.nodeUnit], !hosts.isEmpty, hosts.count == names.count else {
            return nil
        }
        return .node(name: name, hosts: hosts)
    }

    /// Returns whether a revocation list in the authority's own file lists a certificate.
    public func hasRevoked(_ pem: [UInt8], source: String) throws(TLSError) -> Bool {
        let issued: Certificate = try PEM(pem, source: source).certificates()[0]
        return try PEM(keyPair.certificate, source: "the authority's certificate").revocationLists()
            .contains { $0.lists(issued) }
    }

    /// Returns whether a string is valid as a host name or IP address in a certificate.
    public static func isHost(_ text: String) -> Bool {
        if isAddress(text) { return true }
        return (1...253).contains(text.utf8.count)
            && text.utf8.allSatisfy { byte in
                switch byte {
                case 48...57, 65...90, 97...122, 45, 46, 95, 42: true
                default: false
                }
            }
    }

    fileprivate static func isAddress(_ text: String) -> Bool {
        guard let address = a2i_IPADDRESS(text) else {
            ERR_clear_error()
            return false
        }
        ASN1_OCTET_STRING_free(address)
        return true
    }
}

extension PrivateKey {
    convenience init() throws(TLSError) {
        guard let pointer = parley_new_private_key() else { throw TLSError("cannot generate a key") }
        self.init(owning: pointer)
    }

    func pem() throws(TLSError) -> [UInt8] {
        try captureOutput { PEM_write_bio_PrivateKey($0, pointer, nil, nil, 0, nil, nil) }
    }
}

extension Certificate {
    /// Creates an unsigned version 3 certificate for a key, with a random serial number.
    convenience init(for key: PrivateKey, _ names: [(kind: String, value: String)], days: Int)
        throws(TLSError)
    {
        guard let pointer = X509_new() else { throw TLSError("cannot create a certificate") }
        self.init(owning: pointer)
        let subject = X509_get_subject_name(pointer)
        for name in names {
            let value = Array(name.value.utf8)
            guard
                X509_NAME_add_entry_by_txt(
                    subject, name.kind, MBSTRING_UTF8, value, Int32(value.count), -1, 0) == 1
            else { throw TLSError("\"\(name.value)\" is not a valid name for a certificate") }
        }
        let succeeded =
            X509_set_version(pointer, 2) == 1
            && markAsIssuedNow()
            && X509_time_adj_ex(X509_getm_notAfter(pointer), Int32(clamping: days), 0, nil) != nil
            && X509_set_pubkey(pointer, key.pointer) == 1
        guard succeeded else { throw TLSError("cannot create a certificate") }
    }

    func addAuthorityUsage() throws(TLSError) {
        try add(NID_basic_constraints, "critical,CA:TRUE", issuer: self)
        try add(NID_key_usage, "critical,keyCertSign,cRLSign", issuer: self)
        try add(NID_subject_key_identifier, "hash", issuer: self)
    }

    /// Adds the extensions of a node that has these hosts, or with nil those of a user.
    func addUsage(hosts: [String]?, issuer: Certificate) throws(TLSError) {
        try add(NID_basic_constraints, "critical,CA:FALSE", issuer: issuer)
        try add(NID_key_usage, "critical,digitalSignature", issuer: issuer)
        try add(NID_ext_key_usage, hosts == nil ? "clientAuth" : "serverAuth,clientAuth", issuer: issuer)
        if let names = hosts?.map({ (CertificateAuthority.isAddress($0) ? "IP:" : "DNS:") + $0 }) {
            try add(NID_subject_alt_name, names.joined(separator: ","), issuer: issuer)
        }
        try add(NID_authority_key_identifier, "keyid", issuer: issuer)
    }

    func add(_ kind: Int32, _ value: String, issuer: Certificate) throws(TLSError) {
        var context = X509V3_CTX()
        X509V3_set_ctx(&context, issuer.pointer, pointer, nil, nil, 0)
        guard let part = X509V3_EXT_conf_nid(nil, &context, kind, value) else {
            throw TLSError("\"\(value)\" is not a valid value for a certificate extension")
        }
        defer { X509_EXTENSION_free(part) }
        guard X509_add_ext(pointer, part, -1) == 1 else { throw TLSError("cannot create a certificate") }
    }

    func sign(by issuer: Certificate, _ key: PrivateKey) throws(TLSError) {
        // Ed25519 and Ed448 keys sign without a separate digest algorithm.
        let isEdDSA = [EVP_PKEY_ED25519, EVP_PKEY_ED448].contains(EVP_PKEY_get_base_id(key.pointer))
        guard X509_set_issuer_name(pointer, X509_get_subject_name(issuer.pointer)) == 1,
            X509_sign(pointer, key.pointer, isEdDSA ? nil : EVP_sha256()) > 0
        else { throw TLSError("cannot sign a certificate") }
    }

    func pem() throws(TLSError) -> [UInt8] {
        try captureOutput { PEM_write_bio_X509($0, pointer) }
    }
}

/// Returns the bytes that `write` writes to a memory BIO.
func captureOutput(_ write: (OpaquePointer) -> Int32) throws(TLSError) -> [UInt8] {
    guard let file = BIO_new(BIO_s_mem()), write(file) == 1 else {
        throw TLSError("cannot write a certificate")
    }
    defer { BIO_free(file) }
    var bytes = [UInt8](repeating: 0, count: BIO_ctrl_pending(file))
    let count = BIO_read(file, &bytes, Int32(clamping: bytes.count))
    return Array(bytes.prefix(max(0, Int(count))))
}

import COpenSSL
import Primitives

/// The blocks of a PEM file (RFC 7468). Byte order marks, UTF-16, any line endings, indentation and text
/// between blocks are accepted. A damaged block is an error, so that a half-written file is never used.
struct PEM {
    private var blocks: [(label: String, der: [UInt8])] = []
    /// Names the file in errors, as in "the key n1.key".
    let source: String

    init(_ bytes: [UInt8], source: String) throws(TLSError) {
        self.source = source
        // PEM is ASCII. Dropping the other bytes removes byte order marks and the zeros of UTF-16.
        let text = bytes.filter { $0 != 0 && $0 < 0x80 }
        var rest = text[...]
        while let begin = rest.firstRange(of: "-----BEGIN ".utf8) {
            let isComment = rest[..<begin.lowerBound].reversed().prefix { $0 != 10 && $0 != 13 }
                .contains(UInt8(ascii: "#"))
            rest = rest[begin.upperBound...]
            if isComment { continue }
            guard let dashes = rest.firstRange(of: "-----".utf8) else { throw error("the file is truncated") }
            let label = String(decoding: rest[..<dashes.lowerBound].prefix(40), as: UTF8.self)
            rest = rest[dashes.upperBound...]
            guard let end = rest.firstRange(of: "-----END \(label)-----".utf8) else {
                throw error("PEM block \(blocks.count + 1) is truncated")
            }
            let body = rest[..<end.lowerBound]
            rest = rest[end.upperBound...]
            if body.starts(with: [10] + "Proc-Type".utf8) || body.starts(with: [13, 10] + "Proc-Type".utf8) {
                blocks.append(("ENCRYPTED PRIVATE KEY", []))
            } else if let der = Base64.decode(body.filter { $0 > 32 }), !der.isEmpty {
                blocks.append((label, der))
            } else {
                throw error("PEM block \(blocks.count + 1) is not base64")
            }
        }
        guard !blocks.isEmpty else {
            let hint = bytes.first == 0x30 ? "; convert DER or PKCS #12 with `openssl`" : ""
            throw error(bytes.isEmpty ? "it is empty" : "it is not PEM\(hint)")
        }
    }

    /// Returns the certificates in the file's order, at least one.
    func certificates() throws(TLSError) -> [Certificate] {
        let labels = ["CERTIFICATE", "X509 CERTIFICATE", "TRUSTED CERTIFICATE"]
        let found = try decode(labels.contains, { d2i_X509_AUX(nil, $0, $1) }, Certificate.init(owning:))
        guard !found.isEmpty else { throw error("it contains no certificate") }
        return found
    }

    func revocationLists() throws(TLSError) -> [RevocationList] {
        try decode({ $0 == "X509 CRL" }, { d2i_X509_CRL(nil, $0, $1) }, RevocationList.init(owning:))
    }

    /// Returns the first private key, which may be in PKCS #1, PKCS #8 or SEC 1 format.
    func privateKey() throws(TLSError) -> PrivateKey {
        guard !blocks.contains(where: { $0.label == "ENCRYPTED PRIVATE KEY" }) else {
            throw error("the key needs a passphrase; remove the passphrase with `openssl pkey`")
        }
        let keys = try decode(
            { $0.hasSuffix("PRIVATE KEY") }, { d2i_AutoPrivateKey(nil, $0, $1) }, PrivateKey.init(owning:))
        guard let key = keys.first else { throw error("it contains no private key") }
        return key
    }

    /// Returns the first public key, which must be on the curve P-256.
    func publicKey() throws(TLSError) -> PrivateKey {
        let keys: [PrivateKey] = try decode(
            { $0 == "PUBLIC KEY" }, { d2i_PUBKEY(nil, $0, $1) }, PrivateKey.init(owning:))
        var curve: [CChar] = Array(repeating: 0, count: 64)
        guard let key = keys.first, EVP_PKEY_get_group_name(key.pointer, &curve, 64, nil) == 1,
            OBJ_sn2nid(curve) == NID_X9_62_prime256v1
        else {
            ERR_clear_error()
            throw error("it contains no public key on the curve P-256")
        }
        return key
    }

    private func decode<Object>(
        _ isWanted: (String) -> Bool,
        _ parse: (UnsafeMutablePointer<UnsafePointer<UInt8>?>, Int) -> OpaquePointer?,
        _ wrap: (OpaquePointer) -> Object
    ) throws(TLSError) -> [Object] {
        defer { ERR_clear_error() }
        var objects: [Object] = []
        for (index, block) in blocks.enumerated() where isWanted(block.label) {
            let pointer = block.der.withUnsafeBufferPointer { der in
                var cursor = der.baseAddress
                return parse(&cursor, der.count)
            }
            guard let pointer else { throw error("PEM block \(index + 1) is damaged") }
            objects.append(wrap(pointer))
        }
        return objects
    }

    private func error(_ reason: String) -> TLSError { TLSError(line: "cannot use \(source): \(reason)") }
}

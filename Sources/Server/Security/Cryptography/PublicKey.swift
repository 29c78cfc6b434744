import COpenSSL

/// The asymmetric algorithms of RFC 7518 and RFC 8037.
package enum SignatureAlgorithm: String, CaseIterable, Sendable {
    case rs256 = "RS256", rs384 = "RS384", rs512 = "RS512"
    case ps256 = "PS256", ps384 = "PS384", ps512 = "PS512"
    case es256 = "ES256", es384 = "ES384", es512 = "ES512"
    case edDSA = "EdDSA"

    fileprivate var digest: OpaquePointer? {
        switch self {
        case .rs256, .ps256, .es256: EVP_sha256()
        case .rs384, .ps384, .es384: EVP_sha384()
        case .rs512, .ps512, .es512: EVP_sha512()
        case .edDSA: nil
        }
    }

    fileprivate var curve: PublicKey.Curve? {
        switch self {
        case .es256: .p256
        case .es384: .p384
        case .es512: .p521
        default: nil
        }
    }
}

/// A key that verifies signatures. OpenSSL validates it at each use.
package struct PublicKey: Sendable {
    package enum Curve: String, Sendable {
        case p256 = "P-256", p384 = "P-384", p521 = "P-521"

        fileprivate var id: Int32 { EC_curve_nist2nid(rawValue) }

        fileprivate var byteCount: Int {
            switch self {
            case .p256: 32
            case .p384: 48
            case .p521: 66
            }
        }
    }

    private static let rsaBits: ClosedRange<Int32> = 2_048...8_192
    private static let uncompressedPoint: UInt8 = 4
    private static let maxCurveNameBytes: Int = 64

    /// The SubjectPublicKeyInfo of RFC 5280.
    package let der: [UInt8]

    package init(der: [UInt8]) { self.der = der }

    package init(modulus: [UInt8], exponent: [UInt8]) {
        self.init(DER.object(NID_rsaEncryption) + DER.null.encode([]), key: DER.integers(modulus, exponent))
    }

    package init(curve: Curve, x: [UInt8], y: [UInt8]) {
        // Some issuers omit leading zeros.
        let point: [UInt8] = [x, y].flatMap {
            [UInt8](repeating: 0, count: max(0, curve.byteCount - $0.count)) + $0
        }
        self.init(
            DER.object(NID_X9_62_id_ecPublicKey) + DER.object(curve.id), key: [Self.uncompressedPoint] + point
        )
    }

    package init(ed25519 key: [UInt8]) { self.init(DER.object(NID_ED25519), key: key) }

    private init(_ algorithm: [UInt8], key: [UInt8]) {
        der = DER.sequence.encode(DER.sequence.encode(algorithm) + DER.bitString.encode([0] + key))
    }

    /// Whether the key is valid, and strong enough for some algorithm.
    package var isUsable: Bool {
        withKey { key in SignatureAlgorithm.allCases.contains { Self.fits(key, $0) } }
    }

    /// An ECDSA signature must be the concatenation of its two numbers.
    package func verifies(_ signature: [UInt8], of message: [UInt8], by algorithm: SignatureAlgorithm) -> Bool
    {
        var encoded: [UInt8] = signature
        if let size = algorithm.curve?.byteCount {
            guard signature.count == 2 * size else { return false }
            encoded = DER.integers(Array(signature[..<size]), Array(signature[size...]))
        }
        return withKey { key in
            guard Self.fits(key, algorithm), let context = EVP_MD_CTX_new() else { return false }
            defer { EVP_MD_CTX_free(context) }
            var options: OpaquePointer?
            guard EVP_DigestVerifyInit(context, &options, algorithm.digest, nil, key) == 1 else {
                return false
            }
            if [.ps256, .ps384, .ps512].contains(algorithm) {
                guard EVP_PKEY_CTX_set_rsa_padding(options, RSA_PKCS1_PSS_PADDING) > 0 else { return false }
            }
            return EVP_DigestVerify(context, encoded, encoded.count, message, message.count) == 1
        }
    }

    private func withKey(_ body: (OpaquePointer) -> Bool) -> Bool {
        let key: OpaquePointer? = der.withUnsafeBufferPointer { bytes in
            var start: UnsafePointer<UInt8>? = bytes.baseAddress
            return d2i_PUBKEY(nil, &start, bytes.count)
        }
        defer {
            EVP_PKEY_free(key)
            // A later TLS call on this thread would report a queued error as its own.
            ERR_clear_error()
        }
        return key.map(body) ?? false
    }

    private static func fits(_ key: OpaquePointer, _ algorithm: SignatureAlgorithm) -> Bool {
        if algorithm == .edDSA { return EVP_PKEY_get_base_id(key) == NID_ED25519 }
        guard let curve = algorithm.curve else {
            return EVP_PKEY_get_base_id(key) == NID_rsaEncryption && rsaBits ~= EVP_PKEY_get_bits(key)
        }
        var name: [CChar] = [CChar](repeating: 0, count: maxCurveNameBytes)
        return EVP_PKEY_get_group_name(key, &name, maxCurveNameBytes, nil) == 1
            && OBJ_txt2nid(name) == curve.id
    }
}

/// Encodes the ASN.1 values in which OpenSSL takes keys and signatures. The raw values are their tags.
private enum DER: UInt8 {
    case integer = 2, bitString = 3, null = 5, objectID = 6, sequence = 48

    private static let highBit: UInt8 = 0x80

    func encode(_ content: [UInt8]) -> [UInt8] {
        if content.count < Self.highBit { return [rawValue, UInt8(content.count)] + content }
        let length: [UInt8] = withUnsafeBytes(of: content.count.bigEndian) { Array($0.drop { $0 == 0 }) }
        let head: [UInt8] = [rawValue, Self.highBit | UInt8(length.count)]
        return head + length + content
    }

    static func object(_ id: Int32) -> [UInt8] {
        let object: OpaquePointer? = OBJ_nid2obj(id)
        return objectID.encode(
            Array(UnsafeBufferPointer(start: OBJ_get0_data(object), count: OBJ_length(object))))
    }

    static func integers(_ magnitudes: [UInt8]...) -> [UInt8] {
        var content: [UInt8] = []
        for magnitude in magnitudes {
            let digits: [UInt8] = Array(magnitude.drop { $0 == 0 })
            content += integer.encode((digits.first ?? highBit) < highBit ? digits : [0] + digits)
        }
        return sequence.encode(content)
    }
}

import JSON
import Primitives
import Security

/// An issuer's signing keys, from a JWKS (RFC 7517), a SPIFFE bundle or PEM public keys.
package struct KeySet {
    private struct Key {
        let value: PublicKey
        var id: String?
        var algorithm: String?
    }

    package static let maxBytes: Int = 128 << 10
    package static let empty: String = #"{"keys":[]}"#
    private static let maxKeys: Int = 64

    private let keys: [Key]

    /// An error's reason continues a sentence whose subject is the keys.
    package init(validating text: String) throws(IdentityError) {
        try self.init(text)
        guard keys.contains(where: \.value.isUsable) else {
            throw IdentityError(
                "must include a signing key: RSA of 2048 to 8192 bits, P-256, P-384, P-521 or Ed25519")
        }
    }

    init(_ text: String) throws(IdentityError) {
        guard text.utf8.count <= Self.maxBytes else {
            throw IdentityError("must be at most \(Self.maxBytes) bytes")
        }
        if let list = (try? JSONValue(parsing: text))?["keys"]?.elements {
            guard list.allSatisfy({ $0["d"] == nil && $0["k"] == nil }) else {
                throw IdentityError("must not include a private or symmetric key")
            }
            keys = list.compactMap(Self.signingKey)
        } else {
            keys = try Self.keys(inPEM: text)
        }
        guard keys.count <= Self.maxKeys else { throw IdentityError("must be at most \(Self.maxKeys) keys") }
    }

    package var digests: [[UInt8]] { keys.map { Crypto.digest($0.value.der) } }

    func contains(id: String) -> Bool { keys.contains { $0.id == id } }

    func verifies(_ token: WebToken) -> Bool {
        keys.contains { key in
            if let id = key.id, let wanted = token.keyID, id != wanted { return false }
            if let algorithm = key.algorithm, algorithm != token.algorithm.rawValue { return false }
            return key.value.verifies(token.signature, of: token.signedBytes, by: token.algorithm)
        }
    }

    /// Keys of other types or for other uses are ignored, as the RFC requires.
    private static func signingKey(_ json: JSONValue) -> Key? {
        func bytes(_ name: String) -> [UInt8]? {
            // Some issuers add padding.
            json[name]?.string.flatMap { Base64.decode($0.utf8.prefix { $0 != UInt8(ascii: "=") }, .urlSafe) }
        }
        if let use = json["use"], use.string != "sig", use.string != "jwt-svid" { return nil }
        if let operations = json["key_ops"]?.elements, !operations.contains(.string("verify")) { return nil }
        let type: String? = json["kty"]?.string
        let curveName: String = json["crv"]?.string ?? ""
        let value: PublicKey
        if type == "RSA", let modulus = bytes("n"), let exponent = bytes("e") {
            value = PublicKey(modulus: modulus, exponent: exponent)
        } else if type == "EC", let curve = PublicKey.Curve(rawValue: curveName), let x = bytes("x"),
            let y = bytes("y")
        {
            value = PublicKey(curve: curve, x: x, y: y)
        } else if type == "OKP", curveName == "Ed25519", let x = bytes("x") {
            value = PublicKey(ed25519: x)
        } else {
            return nil
        }
        return Key(value: value, id: json["kid"]?.string, algorithm: json["alg"]?.string)
    }

    private static func keys(inPEM text: String) throws(IdentityError) -> [Key] {
        guard let blocks = pemBlocks(labelled: "PUBLIC KEY", in: text) else {
            throw IdentityError("must be a JWKS, or PEM with only PUBLIC KEY blocks")
        }
        return blocks.map { Key(value: PublicKey(der: $0)) }
    }
}

/// Returns nil if there is no block, a damaged one, or one with another label, such as a private key.
package func pemBlocks(labelled label: String, in text: String) -> [[UInt8]]? {
    var blocks: [[UInt8]] = []
    var open: [UInt8]?
    for line in Array(text.utf8).split(whereSeparator: { $0 < UInt8(ascii: " ") }) {
        let content: ArraySlice<UInt8> = line.drop { $0 == UInt8(ascii: " ") }
        if !content.starts(with: "-----".utf8) {
            open?.append(contentsOf: content.filter { $0 != UInt8(ascii: " ") })
        } else if let encoded = open.take() {
            guard let block = Base64.decode(encoded), !block.isEmpty else { return nil }
            blocks.append(block)
        } else {
            guard content.starts(with: "-----BEGIN \(label)-----".utf8) else { return nil }
            open = []
        }
    }
    return blocks.isEmpty || open != nil ? nil : blocks
}

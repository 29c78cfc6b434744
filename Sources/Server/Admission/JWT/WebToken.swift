import JSON
import Primitives
import Security
package import Store

/// Why a token or an issuer's document was refused.
package struct IdentityError: Error {
    package let reason: String
    /// The issuers whose newest keys might verify the token.
    package var staleIssuers: [String] = []
    /// Whether an issuer has a key with the token's id, so that a newer key is unlikely to help.
    package var isKeyKnown: Bool = false
    /// Whether the issuer has failed, so that the same person may succeed later.
    package var isOutage: Bool = false
    /// The login that takes away the roles of the token's user.
    package var withdrawal: LogInIdentity?

    package init(_ reason: String) { self.reason = reason }
}

/// A JWT in the compact serialization, whose signature has yet to be verified.
package struct WebToken {
    package static let maxBytes: Int = 16 << 10
    /// Other types, such as logout tokens, are signed with the same keys but prove no identity.
    private static let types: Set<String> = [
        "jwt", "jose", "at+jwt", "application/jwt", "application/at+jwt",
    ]
    /// How far an issuer's clock may be ahead.
    private static let leewaySeconds: Double = 60

    let algorithm: SignatureAlgorithm
    let keyID: String?
    var claims: JSONValue
    let signedBytes: [UInt8]
    let signature: [UInt8]

    /// Keys and URLs in the header are ignored.
    init(_ text: [UInt8]) throws(IdentityError) {
        guard text.count <= Self.maxBytes else {
            throw IdentityError("the JWT is longer than \(Self.maxBytes) bytes")
        }
        let parts: [ArraySlice<UInt8>] = text.split(
            separator: UInt8(ascii: "."), maxSplits: 3, omittingEmptySubsequences: false)
        guard parts.count == 3, let header = Self.object(parts[0]), let claims = Self.object(parts[1]),
            let signature = Base64.decode(parts[2], .urlSafe)
        else {
            throw IdentityError(
                "the JWT is malformed: expected a header, claims and a signature in base64url")
        }
        guard let algorithm = SignatureAlgorithm(rawValue: header["alg"]?.string ?? "") else {
            let names: String = SignatureAlgorithm.allCases.map(\.rawValue).joined(separator: ", ")
            throw IdentityError("the JWT's algorithm must be one of \(names)")
        }
        guard header["crit"] == nil else { throw IdentityError("the JWT needs an extension (crit)") }
        if let type = header["typ"], !Self.types.contains(type.string?.lowercased() ?? "") {
            throw IdentityError("the JWT's type (typ) is not that of an ID or access token")
        }
        self.algorithm = algorithm
        self.claims = claims
        self.signature = signature
        keyID = header["kid"]?.string
        signedBytes = Array(text[..<parts[1].endIndex])
    }

    private static func object(_ text: ArraySlice<UInt8>) -> JSONValue? {
        guard let bytes = Base64.decode(text, .urlSafe), let json = try? JSONValue(parsing: bytes) else {
            return nil
        }
        return json.members == nil ? nil : json
    }

    func requireValid(at time: WallTime) throws(IdentityError) {
        let now: Double = Double(time.milliseconds) / 1_000
        guard let expiry = claims["exp"]?.double else { throw IdentityError("the JWT has no expiry (exp)") }
        guard now < expiry else { throw IdentityError("the JWT has expired") }
        for name in ["nbf", "iat"] {
            if let start = claims[name], start.double ?? .infinity > now + Self.leewaySeconds {
                throw IdentityError("the JWT is not valid yet (\(name))")
            }
        }
    }

    /// Looks up a name or a JSON pointer (RFC 6901).
    func claim(_ name: String) -> JSONValue? {
        guard name.hasPrefix("/") else { return claims[name] }
        var value: JSONValue? = claims
        for part in name.dropFirst().split(separator: "/", omittingEmptySubsequences: false) {
            let member: String = String(part).replacing("~1", with: "/").replacing("~0", with: "~")
            value = value?[member] ?? Int(member).flatMap { value?[$0] }
        }
        return value
    }

    /// Returns the texts of a scalar claim or of a list; nil if the claim is neither.
    func values(of name: String) -> [[UInt8]]? {
        guard let value = claim(name), !value.isNull, value.members == nil else { return nil }
        return (value.elements ?? [value]).compactMap { element -> [UInt8]? in
            switch element {
            case .string(let text): Array(text.utf8)
            case .integer, .unsigned, .bool: element.serialized()
            default: nil
            }
        }
    }
}

import Primitives

/// The text header of an age v1 file (https://age-encryption.org/v1): the file key, wrapped for each
/// recipient, and a MAC.
struct AgeHeader {
    private struct Stanza {
        /// The stanza's type, and then its parameters.
        let arguments: [ArraySlice<UInt8>]
        let body: [UInt8]

        func hasType(_ type: String) -> Bool { arguments[0].elementsEqual(type.utf8) }
    }

    static let magic: String = "age-encryption.org/"
    static let fileKeyBytes: Int = 16
    /// Begins the last line.
    static let footer: String = "---"
    private static let version: String = magic + "v1"
    private static let stanzaStart: String = "-> "
    private static let stanzaType: String = "X25519"
    private static let bodyColumns: Int = 64
    private static let wrapNonce: [UInt8] = [UInt8](repeating: 0, count: 12)

    private let stanzas: [Stanza]
    /// The bytes that the MAC covers.
    private let signed: [UInt8]
    private let mac: [UInt8]

    static func encode(fileKey: [UInt8], for recipients: [AgeRecipient]) -> [UInt8] {
        var cipher: AEAD = AEAD(.chaCha20Poly1305)
        var text: String = version + "\n"
        for recipient in recipients {
            let ephemeral: [UInt8] = Crypto.random(X25519.keyBytes)
            guard let share: [UInt8] = X25519.publicKey(of: ephemeral),
                let secret: [UInt8] = X25519.sharedSecret(ephemeral, with: recipient.publicKey)
            else { preconditionFailure("OpenSSL rejects a key that it has accepted before") }
            let key: [UInt8] = wrapKey(secret, share: share, recipient: recipient.publicKey)
            let body: [UInt8] = cipher.seal(fileKey, key: key, nonce: wrapNonce, associated: [])
            text += "\(stanzaStart)\(stanzaType) \(Base64.text(share, .unpadded))\n"
            text += "\(Base64.text(body, .unpadded))\n"
        }
        text += footer
        let code: String = Base64.text(mac(of: Array(text.utf8), fileKey: fileKey), .unpadded)
        return Array("\(text) \(code)\n".utf8)
    }

    /// Parses a complete header, without its last line feed.
    init(_ bytes: [UInt8]) throws(AgeError) {
        var lines: ArraySlice<ArraySlice<UInt8>> =
            bytes.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)[...]
        guard let first = lines.popFirst(), first.last != UInt8(ascii: "\r") else {
            throw .damaged("its line endings were converted")
        }
        guard first.elementsEqual(Self.version.utf8) else {
            throw .unsupported("the file is encrypted in a version of the age format other than v1")
        }
        guard let last = lines.popLast(), last.starts(with: "\(Self.footer) ".utf8),
            let mac: [UInt8] = Base64.decode(last.dropFirst(Self.footer.utf8.count + 1), .unpadded)
        else { throw .damaged("its header has no MAC") }
        var stanzas: [Stanza] = []
        while !lines.isEmpty { stanzas.append(try Self.takeStanza(from: &lines)) }
        self.stanzas = stanzas
        self.mac = mac
        signed = Array(bytes[..<(last.startIndex + Self.footer.utf8.count)])
    }

    /// Unwraps the file key, and authenticates the header with it.
    func fileKey(for identities: [AgeIdentity]) throws(AgeError) -> [UInt8] {
        let remedy: String = "which is not supported; decrypt it with `age -d`"
        if stanzas.contains(where: { $0.hasType("scrypt") }) {
            throw .unsupported("the file is encrypted with a passphrase (scrypt), \(remedy)")
        }
        let candidates: [Stanza] = stanzas.filter { $0.hasType(Self.stanzaType) }
        guard !stanzas.isEmpty else { throw .damaged("its header has no recipient") }
        guard !candidates.isEmpty else {
            throw .unsupported("the file is encrypted for an SSH or plugin key, \(remedy)")
        }
        for stanza in candidates {
            for identity in identities {
                guard let key: [UInt8] = try Self.unwrap(stanza, with: identity) else { continue }
                guard Crypto.constantTimeEquals(Self.mac(of: signed, fileKey: key), mac) else {
                    throw .damaged("its header fails authentication")
                }
                return key
            }
        }
        throw .noMatchingIdentity
    }

    private static func takeStanza(from lines: inout ArraySlice<ArraySlice<UInt8>>) throws(AgeError) -> Stanza
    {
        let malformed: AgeError = .damaged("its header is malformed")
        guard let start = lines.popFirst(), start.starts(with: stanzaStart.utf8) else { throw malformed }
        let arguments: [ArraySlice<UInt8>] = start.dropFirst(stanzaStart.utf8.count)
            .split(separator: UInt8(ascii: " "), omittingEmptySubsequences: false)
        guard arguments.allSatisfy({ !$0.isEmpty }) else { throw malformed }
        var body: [UInt8] = []
        while let line = lines.popFirst(), line.count <= bodyColumns,
            let part = Base64.decode(line, .unpadded)
        {
            body += part
            if line.count < bodyColumns { return Stanza(arguments: arguments, body: body) }
        }
        throw malformed
    }

    /// Returns nil if the stanza is for another recipient.
    private static func unwrap(_ stanza: Stanza, with identity: AgeIdentity) throws(AgeError) -> [UInt8]? {
        guard stanza.arguments.count == 2, stanza.body.count == fileKeyBytes + AEAD.tagLength,
            let share: [UInt8] = Base64.decode(stanza.arguments[1], .unpadded),
            share.count == X25519.keyBytes,
            let secret: [UInt8] = X25519.sharedSecret(identity.privateKey, with: share)
        else { throw .damaged("its header has an invalid X25519 stanza") }
        var cipher: AEAD = AEAD(.chaCha20Poly1305)
        let key: [UInt8] = wrapKey(secret, share: share, recipient: identity.publicKey)
        return cipher.open(stanza.body[...], key: key, nonce: wrapNonce, associated: [])
    }

    private static func wrapKey(_ secret: [UInt8], share: [UInt8], recipient: [UInt8]) -> [UInt8] {
        Crypto.hkdf(secret, salt: share + recipient, info: "\(version)/\(stanzaType)")
    }

    private static func mac(of header: [UInt8], fileKey: [UInt8]) -> [UInt8] {
        Crypto.hmac(header, key: Crypto.hkdf(fileKey, salt: [], info: "header"))
    }
}

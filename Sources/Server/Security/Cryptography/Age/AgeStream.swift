// Encrypts and decrypts age v1 files in pieces of any size.

/// The payload's key and position. Each chunk's nonce has its number, and says whether it is the last one.
private struct Payload {
    static let saltBytes: Int = 16
    static let chunkBytes: Int = 64 << 10
    static let sealedChunkBytes: Int = chunkBytes + AEAD.tagLength

    private let key: [UInt8]
    private(set) var chunks: UInt64 = 0

    init(fileKey: [UInt8], salt: [UInt8]) { key = Crypto.hkdf(fileKey, salt: salt, info: "payload") }

    mutating func seal(_ chunk: ArraySlice<UInt8>, isLast: Bool) -> [UInt8] {
        defer { chunks += 1 }
        var cipher: AEAD = AEAD(.chaCha20Poly1305)
        return cipher.seal(Array(chunk), key: key, nonce: nonce(isLast: isLast), associated: [])
    }

    /// Returns nil, and does not advance, if the chunk is not authentic.
    mutating func open(_ chunk: ArraySlice<UInt8>, isLast: Bool) -> [UInt8]? {
        var cipher: AEAD = AEAD(.chaCha20Poly1305)
        let plaintext: [UInt8]? = cipher.open(chunk, key: key, nonce: nonce(isLast: isLast), associated: [])
        if plaintext != nil { chunks += 1 }
        return plaintext
    }

    private func nonce(isLast: Bool) -> [UInt8] {
        let counter: [UInt8] = (0..<8).reversed().map { UInt8(truncatingIfNeeded: chunks >> (8 * $0)) }
        return [0, 0, 0] + counter + [isLast ? 1 : 0]
    }
}

/// Encrypts one file. Do not use a copy of it, because that would repeat nonces.
package struct AgeEncryptor {
    private var payload: Payload
    /// The header, until it has been returned.
    private var header: [UInt8]
    private var pending: [UInt8] = []

    /// There must be at least one recipient.
    package init(recipients: [AgeRecipient]) {
        precondition(!recipients.isEmpty, "encryption needs at least one recipient")
        let fileKey: [UInt8] = Crypto.random(AgeHeader.fileKeyBytes)
        let salt: [UInt8] = Crypto.random(Payload.saltBytes)
        header = AgeHeader.encode(fileKey: fileKey, for: recipients) + salt
        payload = Payload(fileKey: fileKey, salt: salt)
    }

    /// Returns the next bytes of the encrypted file, which may be none.
    package mutating func update(_ bytes: [UInt8]) -> [UInt8] {
        var output: [UInt8] = header
        header = []
        pending += bytes
        var start: Int = 0
        // A complete chunk is held back until more follows, because it may be the last one.
        while pending.count - start > Payload.chunkBytes {
            output += payload.seal(pending[start..<start + Payload.chunkBytes], isLast: false)
            start += Payload.chunkBytes
        }
        pending.removeFirst(start)
        return output
    }

    /// Returns the end of the encrypted file. Call it only once.
    package mutating func finish() -> [UInt8] { header + payload.seal(pending[...], isLast: true) }
}

/// Decrypts one file. It returns only authentic bytes, but only ``finish()`` proves that they are complete.
package struct AgeDecryptor {
    /// The number of bytes that ``isEncrypted(_:)`` needs.
    package static let prefixBytes: Int = AgeHeader.magic.utf8.count
    private static let armor: String = "-----BEGIN AGE "
    private static let maxHeaderBytes: Int = 256 << 10

    private let identities: [AgeIdentity]
    private var pending: [UInt8] = []
    /// The start of the first header line in `pending` that has not been examined.
    private var lineStart: Int = 0
    private var fileKey: [UInt8]?
    private var payload: Payload?

    package init(identities: [AgeIdentity]) { self.identities = identities }

    /// Returns whether a file that begins with these bytes is in the age format.
    package static func isEncrypted(_ prefix: [UInt8]) -> Bool {
        prefix.starts(with: AgeHeader.magic.utf8) || prefix.starts(with: armor.utf8)
    }

    /// Returns the next bytes of the plaintext, which may be none.
    package mutating func update(_ bytes: [UInt8]) throws(AgeError) -> [UInt8] {
        pending += bytes
        if fileKey == nil { fileKey = try takeHeader()?.fileKey(for: identities) }
        if payload == nil, let fileKey, pending.count >= Payload.saltBytes {
            payload = Payload(fileKey: fileKey, salt: Array(pending.prefix(Payload.saltBytes)))
            pending.removeFirst(Payload.saltBytes)
        }
        var output: [UInt8] = []
        var start: Int = 0
        while payload != nil, pending.count - start > Payload.sealedChunkBytes {
            let chunk: ArraySlice<UInt8> = pending[start..<start + Payload.sealedChunkBytes]
            guard let plaintext: [UInt8] = payload?.open(chunk, isLast: false) else {
                throw .damaged("its contents fail authentication")
            }
            output += plaintext
            start += Payload.sealedChunkBytes
        }
        pending.removeFirst(start)
        return output
    }

    /// Returns the end of the plaintext. Call it only once.
    package mutating func finish() throws(AgeError) -> [UInt8] {
        guard var payload, pending.count >= AEAD.tagLength else { throw .truncated }
        guard let plaintext: [UInt8] = payload.open(pending[...], isLast: true) else {
            if payload.open(pending[...], isLast: false) != nil { throw .truncated }
            throw .damaged("its end is truncated or altered")
        }
        guard !plaintext.isEmpty || payload.chunks == 1 else { throw .damaged("its last chunk is empty") }
        return plaintext
    }

    /// Removes the header from `pending` once it is complete.
    private mutating func takeHeader() throws(AgeError) -> AgeHeader? {
        guard pending.count >= Self.prefixBytes else { return nil }
        guard !pending.starts(with: Self.armor.utf8) else {
            throw .unsupported("the file has ASCII armor, which is not supported; decrypt it with `age -d`")
        }
        guard Self.isEncrypted(pending) else { throw .damaged("it does not begin with an age header") }
        while let end: Int = pending.prefix(Self.maxHeaderBytes)[lineStart...].firstIndex(
            of: UInt8(ascii: "\n"))
        {
            if pending[lineStart...].starts(with: AgeHeader.footer.utf8) {
                let header: AgeHeader = try AgeHeader(Array(pending[..<end]))
                pending.removeFirst(end + 1)
                return header
            }
            lineStart = end + 1
        }
        guard pending.count < Self.maxHeaderBytes else { throw .damaged("its header has no end") }
        return nil
    }
}

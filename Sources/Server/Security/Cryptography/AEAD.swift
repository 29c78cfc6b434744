import COpenSSL

/// Authenticated encryption. A key must never be used twice with one nonce.
public struct AEAD: ~Copyable {
    /// The ciphers, which all have 32-byte keys and 12-byte nonces.
    public enum Cipher {
        case aes256GCM
        case chaCha20Poly1305
    }

    /// The length of the authentication tag that is appended to a ciphertext, in bytes.
    public static let tagLength = 16

    private let context: OpaquePointer?

    /// Creates a context that can be used with any number of keys.
    public init(_ cipher: Cipher = .aes256GCM) {
        context = EVP_CIPHER_CTX_new()
        let algorithm: OpaquePointer? = cipher == .aes256GCM ? EVP_aes_256_gcm() : EVP_chacha20_poly1305()
        let isReady = context != nil && EVP_CipherInit_ex(context, algorithm, nil, nil, nil, 1) == 1
        precondition(isReady, "OpenSSL has no \(cipher)")
    }

    deinit { EVP_CIPHER_CTX_free(context) }

    /// Returns the ciphertext, followed by the tag that also covers `associated`.
    public mutating func seal(_ plaintext: [UInt8], key: [UInt8], nonce: [UInt8], associated: [UInt8])
        -> [UInt8]
    {
        var tag = [UInt8](repeating: 0, count: Self.tagLength)
        guard let ciphertext = process(plaintext, key, nonce, associated, encrypts: true), finish(),
            EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_GET_TAG, Int32(tag.count), &tag) == 1
        else { preconditionFailure("OpenSSL failed to encrypt") }
        return ciphertext + tag
    }

    /// Returns the plaintext, or nil if `sealed` is not authentic.
    public mutating func open(_ sealed: ArraySlice<UInt8>, key: [UInt8], nonce: [UInt8], associated: [UInt8])
        -> [UInt8]?
    {
        var tag = Array(sealed.suffix(Self.tagLength))
        let ciphertext = Array(sealed.dropLast(Self.tagLength))
        guard tag.count == Self.tagLength,
            let plaintext = process(ciphertext, key, nonce, associated, encrypts: false),
            EVP_CIPHER_CTX_ctrl(context, EVP_CTRL_AEAD_SET_TAG, Int32(tag.count), &tag) == 1, finish()
        else {
            // Clear OpenSSL's error queue, or a later TLS call on this thread would report this error as its
            // own.
            ERR_clear_error()
            return nil
        }
        return plaintext
    }

    private func process(
        _ input: [UInt8], _ key: [UInt8], _ nonce: [UInt8], _ associated: [UInt8], encrypts: Bool
    ) -> [UInt8]? {
        precondition(key.count == 32 && nonce.count == 12)
        var output = [UInt8](repeating: 0, count: input.count)
        var count: Int32 = 0
        let isDone =
            EVP_CipherInit_ex(context, nil, nil, key, nonce, encrypts ? 1 : 0) == 1
            && EVP_CipherUpdate(context, nil, &count, associated, Int32(associated.count)) == 1
            && EVP_CipherUpdate(context, &output, &count, input, Int32(input.count)) == 1
        return isDone ? output : nil
    }

    /// Finalizes the cipher operation and returns whether it succeeded. This step produces no further output.
    private func finish() -> Bool {
        var (unused, count): (UInt8, Int32) = (0, 0)
        return EVP_CipherFinal_ex(context, &unused, &count) == 1
    }
}

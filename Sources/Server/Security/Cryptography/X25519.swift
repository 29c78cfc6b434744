import COpenSSL

/// Diffie-Hellman key agreement on Curve25519 (RFC 7748).
enum X25519 {
    static let keyBytes: Int = 32
    private static let basePoint: [UInt8] = [9] + [UInt8](repeating: 0, count: keyBytes - 1)

    /// Returns nil if OpenSSL is configured without X25519.
    static func publicKey(of privateKey: [UInt8]) -> [UInt8]? { sharedSecret(privateKey, with: basePoint) }

    /// Returns nil for a public key of low order, which would give a secret of zeros.
    static func sharedSecret(_ privateKey: [UInt8], with publicKey: [UInt8]) -> [UInt8]? {
        let own: OpaquePointer? = EVP_PKEY_new_raw_private_key(NID_X25519, nil, privateKey, privateKey.count)
        let peer: OpaquePointer? = EVP_PKEY_new_raw_public_key(NID_X25519, nil, publicKey, publicKey.count)
        let context: OpaquePointer? = own.flatMap { EVP_PKEY_CTX_new($0, nil) }
        defer {
            EVP_PKEY_CTX_free(context)
            EVP_PKEY_free(peer)
            EVP_PKEY_free(own)
            // A later TLS call on this thread would report a queued error as its own.
            ERR_clear_error()
        }
        var secret: [UInt8] = [UInt8](repeating: 0, count: keyBytes)
        var count: Int = keyBytes
        guard context != nil, peer != nil, EVP_PKEY_derive_init(context) == 1,
            EVP_PKEY_derive_set_peer(context, peer) == 1, EVP_PKEY_derive(context, &secret, &count) == 1
        else { return nil }
        return secret
    }
}

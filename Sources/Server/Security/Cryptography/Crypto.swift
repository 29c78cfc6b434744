// Cryptographic primitives, implemented by OpenSSL.

import COpenSSL

/// Secure random bytes, digests and password hashes.
public enum Crypto {
    /// Returns cryptographically secure random bytes.
    public static func random(_ count: Int) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: count)
        precondition(RAND_bytes(&bytes, Int32(count)) == 1, "OpenSSL failed to generate random bytes")
        return bytes
    }

    // The SHA-256 implementation is fetched once, because fetching takes longer than computing a digest. It
    // is never modified or freed.
    nonisolated(unsafe) private static let algorithm = EVP_MD_fetch(nil, "SHA256", nil)

    /// Returns the SHA-256 digest.
    public static func digest(_ bytes: [UInt8]) -> [UInt8] {
        var digest = [UInt8](repeating: 0, count: 32)
        let succeeded = EVP_Digest(bytes, bytes.count, &digest, nil, algorithm, nil) == 1
        precondition(succeeded, "OpenSSL has no SHA-256")
        return digest
    }

    /// Returns the HMAC-SHA-256 of a message.
    public static func hmac(_ message: [UInt8], key: [UInt8]) -> [UInt8] {
        var code = [UInt8](repeating: 0, count: 32)
        let succeeded =
            EVP_Q_mac(nil, "HMAC", nil, "SHA256", nil, key, key.count, message, message.count, &code, 32, nil)
            != nil
        precondition(succeeded, "OpenSSL has no HMAC-SHA-256")
        return code
    }

    /// Derives a 32-byte key with HKDF-SHA-256 (RFC 5869).
    package static func hkdf(_ secret: [UInt8], salt: [UInt8], info: String) -> [UInt8] {
        let key: [UInt8] = hmac(secret, key: salt.isEmpty ? [UInt8](repeating: 0, count: 32) : salt)
        return hmac(Array(info.utf8) + [1], key: key)
    }

    /// Compares two byte strings in constant time.
    public static func constantTimeEquals(_ a: [UInt8], _ b: [UInt8]) -> Bool {
        constantTimeEquals(a[...], b)
    }

    /// Compares a slice with a byte string in constant time.
    public static func constantTimeEquals(_ a: ArraySlice<UInt8>, _ b: [UInt8]) -> Bool {
        a.count == b.count && a.withUnsafeBytes { CRYPTO_memcmp($0.baseAddress, b, b.count) == 0 }
    }

    package static func constantTimeEquals(_ a: ArraySlice<UInt8>, _ b: String) -> Bool {
        a.count == b.utf8.count
            && a.withUnsafeBytes { a in b.withCString { CRYPTO_memcmp(a.baseAddress, $0, a.count) == 0 } }
    }

    /// Hashes a password with scrypt (RFC 7914). `cost` is log2 of N. Returns nil on failure, for example if
    /// memory is short.
    public static func scrypt(
        _ password: [UInt8], salt: [UInt8], cost: Int, blocks: Int, lanes: Int, count: Int = 32
    ) -> [UInt8]? {
        var hash = [UInt8](repeating: 0, count: count)
        // scrypt needs slightly more than 128 · N · r bytes.
        let memory = UInt64(1 << cost) * UInt64(blocks) * 128 + UInt64(blocks * lanes) * 128 + (1 << 20)
        let succeeded = password.withUnsafeBufferPointer { password in
            password.withMemoryRebound(to: CChar.self) { password in
                EVP_PBE_scrypt(
                    password.baseAddress, password.count, salt, salt.count, UInt64(1 << cost),
                    UInt64(blocks), UInt64(lanes), memory, &hash, count)
            }
        }
        return succeeded == 1 ? hash : nil
    }
}

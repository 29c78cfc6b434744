// What has to do with secrets, by OpenSSL.

import COpenSSL

/// Random bytes, digests, and hashes of passwords.
public enum Secret {
    /// Bytes that nobody can foresee.
    public static func random(_ count: Int) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: count)
        precondition(RAND_bytes(&bytes, Int32(count)) == 1, "the system has no random bytes")
        return bytes
    }

    // Fetched once, for that takes longer than the digest. Nobody changes it, and it is never freed.
    nonisolated(unsafe) private static let algorithm = EVP_MD_fetch(nil, "SHA256", nil)

    /// The SHA-256 of some bytes.
    public static func digest(_ bytes: [UInt8]) -> [UInt8] {
        var digest = [UInt8](repeating: 0, count: 32)
        let isDone = EVP_Digest(bytes, bytes.count, &digest, nil, algorithm, nil) == 1
        precondition(isDone, "OpenSSL has no SHA-256")
        return digest
    }

    /// The HMAC-SHA-256 of a message.
    public static func hmac(_ message: [UInt8], key: [UInt8]) -> [UInt8] {
        var code = [UInt8](repeating: 0, count: 32)
        let isDone =
            EVP_Q_mac(nil, "HMAC", nil, "SHA256", nil, key, key.count, message, message.count, &code, 32, nil)
            != nil
        precondition(isDone, "OpenSSL has no HMAC-SHA-256")
        return code
    }

    /// Whether both are the same; how long that takes does not tell how much of them is.
    public static func isSame(_ a: [UInt8], _ b: [UInt8]) -> Bool { isSame(a[...], b) }

    /// The same of a part of some bytes.
    public static func isSame(_ a: ArraySlice<UInt8>, _ b: [UInt8]) -> Bool {
        a.count == b.count && a.withUnsafeBytes { CRYPTO_memcmp($0.baseAddress, b, b.count) == 0 }
    }

    /// The hash of a password by scrypt (RFC 7914), with the binary logarithm of its N; nil if that can't be
    /// had, as for want of memory.
    public static func scrypt(
        _ password: [UInt8], salt: [UInt8], cost: Int, blocks: Int, lanes: Int, count: Int = 32
    ) -> [UInt8]? {
        var hash = [UInt8](repeating: 0, count: count)
        // It takes 128 · N · r bytes, and a little more.
        let memory = UInt64(1 << cost) * UInt64(blocks) * 128 + UInt64(blocks * lanes) * 128 + (1 << 20)
        let isDone = password.withUnsafeBufferPointer { password in
            password.withMemoryRebound(to: CChar.self) { password in
                EVP_PBE_scrypt(
                    password.baseAddress, password.count, salt, salt.count, UInt64(1 << cost),
                    UInt64(blocks), UInt64(lanes), memory, &hash, count)
            }
        }
        return isDone == 1 ? hash : nil
    }
}

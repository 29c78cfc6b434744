// MD5, only for protocols that require it as a checksum. It is not used for security.

import COpenSSL

extension Crypto {
    /// Returns the MD5 digest, or nil if OpenSSL is configured without MD5.
    public static func md5(_ bytes: [UInt8]) -> [UInt8]? {
        guard let algorithm = EVP_MD_fetch(nil, "MD5", "-fips") else { return nil }
        defer { EVP_MD_free(algorithm) }
        var digest = [UInt8](repeating: 0, count: 16)
        return EVP_Digest(bytes, bytes.count, &digest, nil, algorithm, nil) == 1 ? digest : nil
    }
}

import Primitives

/// A password hash with the text format `scrypt:14:8:5:SALT:HASH`. The numbers are the base-2 logarithm of
/// scrypt's N, then r and p (RFC 7914). The salt and hash are hexadecimal.
package struct PasswordHash: Sendable, Equatable {
    package static let pattern = "scrypt:14:8:5:SALT:HASH, with SALT and HASH in hexadecimal"
    package static let passwordBytes: ClosedRange<Int> = 8...1_024
    package var cost = 14, blockSize = 8, parallelism = 5
    package var salt: [UInt8], hash: [UInt8]

    /// Creates a password hash with the default scrypt cost parameters.
    package init(salt: [UInt8], hash: [UInt8]) { (self.salt, self.hash) = (salt, hash) }

    /// Parses a hash. Returns nil if it is malformed or too expensive to verify.
    package init?(_ text: String) {
        let parts = text.split(separator: ":", omittingEmptySubsequences: false)
        guard parts.count == 6, parts[0] == "scrypt", let cost = Int(parts[1]), let blockSize = Int(parts[2]),
            let parallelism = Int(parts[3]), 10...17 ~= cost, 1...16 ~= blockSize, 1...16 ~= parallelism,
            1 << cost * blockSize * parallelism <= 1 << 21,
            let salt = Self.bytes(parts[4]), let hash = Self.bytes(parts[5]), 8...64 ~= salt.count,
            32...64 ~= hash.count
        else { return nil }
        (self.cost, self.blockSize, self.parallelism, self.salt, self.hash) = (
            cost, blockSize, parallelism, salt, hash
        )
    }

    /// The memory that one verification uses, in bytes (RFC 7914).
    package var memoryBytes: Int { 128 * blockSize << cost }

    /// Whether verification takes more memory or time than with the default parameters.
    package var isCostly: Bool {
        let standard = Self.standard
        return memoryBytes > standard.memoryBytes
            || memoryBytes * parallelism > standard.memoryBytes * standard.parallelism
    }

    /// An empty hash that carries the default scrypt cost parameters.
    package static let standard = PasswordHash(salt: [], hash: [])

    /// Returns the memory that one verification may use on a node with this memory limit.
    package static func maxMemory(within limit: Int) -> Int { max(standard.memoryBytes, limit / 8) }

    package var text: String {
        "scrypt:\(cost):\(blockSize):\(parallelism):\(hexadecimal(salt)):\(hexadecimal(hash))"
    }

    private static func bytes(_ text: Substring) -> [UInt8]? {
        let digits = Array(text.utf8)
        guard digits.count.isMultiple(of: 2) else { return nil }
        var bytes: [UInt8] = []
        for index in stride(from: 0, to: digits.count, by: 2) {
            let pair = digits[index..<(index + 2)]
            guard pair.allSatisfy({ 48...57 ~= $0 || 97...102 ~= $0 }),
                let byte = UInt8(String(decoding: pair, as: UTF8.self), radix: 16)
            else { return nil }
            bytes.append(byte)
        }
        return bytes
    }
}

/// Formats bytes as hexadecimal, two digits per byte.
package func hexadecimal(_ bytes: some Sequence<UInt8>) -> String {
    bytes.map { hexadecimal(UInt64($0), digits: 2) }.joined()
}

// The text encoding of age's keys. It accepts only the canonical form.

/// Bech32 (BIP 173).
enum Bech32 {
    private static let alphabet: [UInt8] = Array("qpzry9x8gf2tvdw0s3jn54khce6mua7l".utf8)
    private static let generator: [UInt32] = [
        0x3b6a_57b2, 0x2650_8e6d, 0x1ea1_19fa, 0x3d42_33dd, 0x2a14_62b3,
    ]
    private static let checksumLength: Int = 6
    private static let valueBits: Int = 5

    /// Returns the data, or nil unless the text has the lowercase `prefix`, in either case, and a valid
    /// checksum.
    static func decode(_ text: String, prefix: String) -> [UInt8]? {
        let start: [UInt8] = Array("\(prefix)1".utf8)
        let characters: [UInt8] = Array(text.lowercased().utf8)
        let digits: ArraySlice<UInt8> = characters.dropFirst(start.count)
        let values: [UInt8] = digits.compactMap { alphabet.firstIndex(of: $0).map { UInt8($0) } }
        guard characters.starts(with: start), values.count == digits.count else { return nil }
        let high: [UInt8] = prefix.utf8.map { $0 >> 5 }
        let low: [UInt8] = prefix.utf8.map { $0 & 31 }
        guard checksum(high + [0] + low + values) == 1 else { return nil }
        return bytes(of: values.dropLast(checksumLength))
    }

    /// Joins values of five bits. Returns nil unless fewer than five bits are left over, all of them zero.
    private static func bytes(of values: ArraySlice<UInt8>) -> [UInt8]? {
        var output: [UInt8] = []
        var pending: Int = 0
        var bits: Int = 0
        for value in values {
            pending = pending << valueBits | Int(value)
            bits += valueBits
            guard bits >= UInt8.bitWidth else { continue }
            bits -= UInt8.bitWidth
            output.append(UInt8(pending >> bits))
            pending &= (1 << bits) - 1
        }
        return bits < valueBits && pending == 0 ? output : nil
    }

    private static func checksum(_ values: [UInt8]) -> UInt32 {
        var sum: UInt32 = 1
        for value in values {
            let top: UInt32 = sum >> 25
            sum = (sum & 0x1ff_ffff) << 5 ^ UInt32(value)
            for (bit, term) in generator.enumerated() where (top >> UInt32(bit)) & 1 == 1 { sum ^= term }
        }
        return sum
    }
}

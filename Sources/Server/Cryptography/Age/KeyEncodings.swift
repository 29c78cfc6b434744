// The text encodings of age's keys and headers. Both accept only the canonical form.

/// Regroups values of `from` bits into values of `to` bits. Padding consists of zero bits; without `pads`,
/// returns nil if the input ends with anything else.
private func regroup(_ values: [UInt8], from: Int, to: Int, pads: Bool) -> [UInt8]? {
    var output: [UInt8] = []
    var pending: Int = 0
    var bits: Int = 0
    for value in values {
        pending = pending << from | Int(value)
        bits += from
        while bits >= to {
            bits -= to
            output.append(UInt8(pending >> bits))
            pending &= (1 << bits) - 1
        }
    }
    guard pads else { return bits < from && pending == 0 ? output : nil }
    return bits == 0 ? output : output + [UInt8(pending << (to - bits))]
}

/// Returns each character's position in the alphabet, or nil if one is missing from it.
private func positions(of text: ArraySlice<UInt8>, in alphabet: [UInt8]) -> [UInt8]? {
    let values: [UInt8] = text.compactMap { alphabet.firstIndex(of: $0).map { UInt8($0) } }
    return values.count == text.count ? values : nil
}

/// Base64 without padding.
enum RawBase64 {
    private static let alphabet: [UInt8] = Array(
        "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/".utf8)

    static func encode(_ bytes: [UInt8]) -> String {
        let values: [UInt8] = regroup(bytes, from: 8, to: 6, pads: true) ?? []
        return String(decoding: values.map { alphabet[Int($0)] }, as: UTF8.self)
    }

    static func decode(_ text: ArraySlice<UInt8>) -> [UInt8]? {
        positions(of: text, in: alphabet).flatMap { regroup($0, from: 6, to: 8, pads: false) }
    }
}

/// Bech32 (BIP 173).
enum Bech32 {
    private static let alphabet: [UInt8] = Array("qpzry9x8gf2tvdw0s3jn54khce6mua7l".utf8)
    private static let generator: [UInt32] = [
        0x3b6a_57b2, 0x2650_8e6d, 0x1ea1_19fa, 0x3d42_33dd, 0x2a14_62b3,
    ]
    private static let checksumLength: Int = 6

    /// Returns the data, or nil unless the text has the lowercase `prefix`, in either case, and a valid
    /// checksum.
    static func decode(_ text: String, prefix: String) -> [UInt8]? {
        let start: [UInt8] = Array("\(prefix)1".utf8)
        let characters: [UInt8] = Array(text.lowercased().utf8)
        guard characters.starts(with: start),
            let values: [UInt8] = positions(of: characters.dropFirst(start.count), in: alphabet)
        else { return nil }
        let high: [UInt8] = prefix.utf8.map { $0 >> 5 }
        let low: [UInt8] = prefix.utf8.map { $0 & 31 }
        guard checksum(high + [0] + low + values) == 1 else { return nil }
        return regroup(Array(values.dropLast(checksumLength)), from: 5, to: 8, pads: false)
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

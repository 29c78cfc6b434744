import Primitives

/// Maps lease IDs, which are strings, to and from the 64-bit numbers of the etcd API.
///
/// | lease ID | number |
/// |---|---|
/// | generated, such as `l-2s` | its sequence number, with 0x7f in the top byte |
/// | 16 hexadecimal digits | that number |
/// | any other | a hash with 0x7e in the top byte, which does not map back |
package enum LeaseNumber {
    private static let generated: UInt64 = 0x7f << 56, hashed: UInt64 = 0x7e << 56,
        mask: UInt64 = (1 << 56) - 1

    package static func id(of number: Int64) -> String {
        let bits = UInt64(bitPattern: number)
        return bits & ~mask == generated
            ? "l-" + String(bits & mask, radix: 36) : hexadecimal(bits, digits: 16)
    }

    package static func number(of id: String) -> Int64 {
        exactNumber(of: id) ?? Int64(hashed | fnv1a(id.utf8) & mask)
    }

    /// Returns the number that maps back to `id`; nil if there is none.
    package static func exactNumber(of id: String) -> Int64? {
        let bits =
            Lease.isGenerated(id)
            ? UInt64(id.dropFirst(2), radix: 36).map { generated | $0 } : UInt64(id, radix: 16)
        guard let number = bits.map(Int64.init(bitPattern:)), number != 0, self.id(of: number) == id else {
            return nil
        }
        return number
    }
}

package import Primitives

// In a group that carries shards, each command names its shard. The address is a flag in the version byte
// and the payload's last 8 bytes, so that everything else in a command stays where it is.

extension ShardID {
    /// The address of a ``ChangeShard``, which concerns the group and none of its shards.
    package static var carrier: ShardID { .zero }
}

extension Command {
    static let addressFlag: UInt8 = 0x80
    static let addressBytes: Int = 8

    /// Returns the address of an encoded command; nil if it is for the group's own store.
    package static func address(of payload: [UInt8]) -> ShardID? {
        guard payload.count > addressBytes, payload[0] & addressFlag != 0 else { return nil }
        return unsafe payload.withUnsafeBytes { bytes in
            let raw: UInt64 = unsafe bytes.loadUnaligned(
                fromByteOffset: bytes.count - addressBytes, as: UInt64.self)
            return ShardID(UInt64(littleEndian: raw))
        }
    }
}

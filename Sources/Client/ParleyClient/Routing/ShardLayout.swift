import Primitives

/// How a namespace divides its names among its shards.
package struct ShardLayout: Equatable, Sendable {
    private static let counts: ClosedRange<Int> = 1...4096

    package private(set) var count: Int = 1
    /// The number of leading segments that are hashed; 0 for the whole name.
    private var depth: Int = 0

    /// Parses `Parley-Sharding`, which a namespace without shards lacks.
    init?(header: String?) {
        for member in (header ?? "").split(separator: ",") {
            let parts: [Substring] = member.split(separator: "=")
            let number: Int = parts.last.flatMap { Int($0) } ?? -1
            switch parts.first?.trimmingWhitespace() {
            case "shards": count = number
            case "depth": depth = number
            default: break
            }
        }
        guard Self.counts.contains(count), depth >= 0 else { return nil }
    }

    /// Returns the shard of a key or name. It must agree with the store's `Sharding`.
    package func shard(of name: [UInt8]) -> Int {
        var slashes: Int = 0
        var hash: UInt64 = fnv1a(
            name.prefix { byte in
                guard byte == UInt8(ascii: "/") else { return true }
                slashes += 1
                return slashes != depth
            })
        hash = (hash ^ hash >> 30) &* 0xbf58_476d_1ce4_e5b9
        hash = (hash ^ hash >> 27) &* 0x94d0_49bb_1331_11eb
        return Int((hash ^ hash >> 31) % UInt64(count))
    }
}

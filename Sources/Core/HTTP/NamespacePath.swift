/// A request path of the form `/ns/NAME/REST`, which addresses `/REST` in a namespace.
public struct NamespacePath: Sendable, Equatable {
    /// The namespace's name, still percent-encoded.
    public let name: ArraySlice<UInt8>
    /// The number in a path of the form `/ns/NAME/shards/NUMBER/REST`.
    public private(set) var shard: ArraySlice<UInt8>?
    /// The path within the namespace, beginning with a slash and without `/api/v1`.
    public let rest: ArraySlice<UInt8>

    /// Returns nil if the path addresses nothing inside a namespace.
    public init?(_ path: [UInt8]) {
        // Almost all requests are for keys, and end here.
        guard path.count > 5, path[1] == UInt8(ascii: "n") || path[1] == UInt8(ascii: "a") else { return nil }
        let start = PathTable.prefixLength(of: path)
        guard path[start...].starts(with: "/ns/".utf8),
            var end = path[(start + 4)...].firstIndex(of: UInt8(ascii: "/"))
        else { return nil }
        name = path[(start + 4)..<end]
        if path[end...].starts(with: "/shards/".utf8),
            let next = path[(end + 8)...].firstIndex(of: UInt8(ascii: "/"))
        {
            (shard, end) = (path[(end + 8)..<next], next)
        }
        let skipped = PathTable.prefixLength(of: Array(path[end...].prefix(8)))
        rest = end + skipped < path.count ? path[(end + skipped)...] : path[end...end]
    }
}

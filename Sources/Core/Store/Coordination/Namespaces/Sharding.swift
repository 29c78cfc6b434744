import Primitives

/// How a namespace's keys, locks and queues are divided among its shards. A ``Division`` multiplies them.
///
/// Each shard is a catalogue entry of its own, named `NAME.INDEX`, so it is backed up like a namespace
/// without shards.
package struct Sharding: FieldCodable, Equatable {
    package static let counts = 1...256, depths = 1...16

    package var count = 1
    /// The number of leading `/`-separated segments of a name that select its shard; 0 for the whole name.
    package var depth = 0
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&count)
        try f.hidden(&depth)
        try f.check(Self.counts.contains(count) && depth <= Self.depths.upperBound, "shards", "is invalid")
    }

    /// Returns the catalogue name of one of a namespace's shards.
    package func name(ofShard index: Int, in namespace: String) -> String {
        count == 1 ? namespace : "\(namespace).\(index)"
    }

    /// Returns the shard of a key or of a resource's name. Stored data depends on this function.
    package func shard(of name: [UInt8]) -> Int { unsafe name.withUnsafeBytes { unsafe shard(ofBytes: $0) } }

    func shard(ofBytes name: UnsafeRawBufferPointer) -> Int {
        var hash = unsafe fnv1a(name[..<(separator(in: name) ?? name.count)])
        // The low bits of FNV-1a depend only on the low bits of the input, so apply SplitMix64's finalizer.
        hash = (hash ^ hash >> 30) &* 0xbf58_476d_1ce4_e5b9
        hash = (hash ^ hash >> 27) &* 0x94d0_49bb_1331_11eb
        return Int((hash ^ hash >> 31) % UInt64(count))
    }

    /// Returns the shard that holds every possible key of a range; nil if the range spans shards.
    package func shard(of range: KeyRange) -> Int? {
        if count == 1 || range == .only(range.start) { return shard(of: range.start) }
        guard let separator = unsafe range.start.withUnsafeBytes({ unsafe separator(in: $0) }),
            let end = range.end,
            let limit = KeyRange.prefix(Array(range.start[...separator])).end,
            !limit.lexicographicallyPrecedes(end)
        else { return nil }
        return shard(of: range.start)
    }

    /// Returns the position of the slash that ends the hashed segments; nil if the whole name is hashed.
    private func separator(in name: UnsafeRawBufferPointer) -> Int? {
        guard depth > 0 else { return nil }
        var remaining = depth
        for index in 0..<name.count where unsafe name[index] == UInt8(ascii: "/") {
            remaining -= 1
            if remaining == 0 { return index }
        }
        return nil
    }
}

extension Namespace {
    /// Splits `NAME.INDEX` into its parts. The index is nil if the text names no shard.
    package static func split(_ name: String) -> (namespace: String, shard: Int?) {
        if carrierID(in: name) != nil { return (String(name.prefix { $0 != "@" }), nil) }
        guard let dot = name.utf8.lastIndex(of: UInt8(ascii: ".")) else { return (name, nil) }
        let digits = name[name.utf8.index(after: dot)...]
        guard let index = Int(digits), index >= 0, String(index) == digits else { return (name, nil) }
        return (String(name[..<dot]), index)
    }

    /// The name that clients and grants use. For a shard it is that of the whole namespace.
    package var baseName: String { Self.split(name).namespace }
}

extension Keyspace {
    /// Returns the catalogue entries of a namespace in shard order, or the entry of the one shard that `name`
    /// names. The result is empty if there is none.
    package func shards(of name: String) -> [Namespace] {
        if let entry = shard(named: name) { return [entry] }
        guard let sharding = shard(named: "\(name).0")?.sharding else { return [] }
        return (0..<sharding.count).compactMap { shard(named: sharding.name(ofShard: $0, in: name)) }
    }
}

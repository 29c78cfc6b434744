// Reads the names of services and hosts from the registry's keys, which is much cheaper than decoding rows.

extension Keyspace {
    /// The names of all services in lower case, whatever the reader may see.
    package var serviceNames: [String] { leadingNames(of: .serviceInstance) }
    /// The names of all hosts, whatever the reader may see.
    package var hostNames: [String] { leadingNames(of: .instanceByNode) }

    /// Returns the keys of a host's node entry and instances, whatever the reader may see.
    package func instanceKeys(onHost name: String, limit: Int) -> [InstanceKey] {
        guard Limits.isValidName(name) else { return [] }
        return coordination.keys(RowKey(.instanceByNode, name), limit: limit).map(\.trailingInstanceKey)
    }

    private func leadingNames(of kind: RowKind) -> [String] {
        var names: [String] = []
        var last: [UInt8] = []
        while true {
            var next: [UInt8]?
            // A zero ends each name, so this cursor skips all rows of the last one.
            coordination.forEach(RowKey(kind), after: RowKey(bytes: [kind.rawValue] + last + [1])) { key, _ in
                next = Array(key.bytes.dropFirst().prefix { $0 != 0 })
                return false
            }
            guard let next else { return names }
            names.append(String(decoding: next, as: UTF8.self))
            last = next
        }
    }
}

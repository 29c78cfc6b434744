package import API

/// A lack of memory or disk space that makes a node reject writes that add data.
package struct ResourcePressure: Equatable, Sendable {
    package enum Kind: String, Sendable { case memory, disk }

    package var kind: Kind
    /// The name of the affected node.
    var node: String
    /// The memory in use, or the free disk space, in bytes.
    package var current: Int
    /// The memory limit, or the required disk space, in bytes.
    package var threshold: Int

    package init(kind: Kind, node: String, current: Int, threshold: Int) {
        self.kind = kind
        self.node = node
        self.current = current
        self.threshold = threshold
    }

    /// Returns a description for the clients and operators of a namespace, which is nil for the default one.
    package func message(in namespace: String?) -> String {
        // Clients can't address a group that carries shards.
        let store: String? = namespace.map { $0.contains("@") ? "\($0.prefix { $0 != "@" }).SHARD" : $0 }
        let compact: String = "POST \(store.map { "/ns/\($0)" } ?? "")/compact?keep=1"
        return switch kind {
        case .memory:
            "\(node) uses \(mebibytes(current)) of its memory limit of \(mebibytes(threshold)) "
                + "(--memory-limit). Delete keys, drop history (\(compact)), or give the nodes "
                + "more memory; `parley doctor` shows what uses the memory"
        case .disk:
            "\(node) has \(mebibytes(current)) free on its disk, and needs \(mebibytes(threshold)) for "
                + "its log and the next checkpoint. Delete keys, drop history (\(compact)), or "
                + "make the disk larger"
        }
    }

    package var problem: ProblemCode { kind == .memory ? .memoryFull : .storageFull }
}

extension ResourcePressure {
    /// The encoding for the query string of peer requests. The previous release ignores it.
    package var query: String { "short=\(kind.rawValue),\(node),\(current),\(threshold)" }

    /// Parses ``query`` from a query string that may have other parameters; nil if it is absent.
    package init?(query: [UInt8]) {
        let all = query.split(separator: UInt8(ascii: "&")).map { String(decoding: $0, as: UTF8.self) }
        guard let text = all.first(where: { $0.hasPrefix("short=") }) else { return nil }
        let parts = text.dropFirst("short=".count).split(separator: ",")
        guard parts.count == 4, let kind = Kind(rawValue: String(parts[0])),
            let current = Int(parts[2]), let threshold = Int(parts[3])
        else { return nil }
        self.init(kind: kind, node: String(parts[1]), current: current, threshold: threshold)
    }
}

/// Formats a size, as in `384 MiB`.
package func mebibytes(_ bytes: Int) -> String { "\((bytes + 1 << 19) >> 20) MiB" }

/// The namespaces that use the most of a node's memory or disk.
package struct NamespaceSizes: Sendable {
    private static let maxCount: Int = 3

    private let largest: [(key: String, value: Int)]

    /// Takes the bytes by namespace. A node that has only `default` names none.
    package init(_ sizes: [String: Int] = [:]) {
        let sorted: [(key: String, value: Int)] = sizes.sorted { ($1.value, $0.key) < ($0.value, $1.key) }
        largest = sizes.count > 1 ? Array(sorted.prefix(Self.maxCount)) : []
    }

    /// A sentence to append to a finding's detail.
    var sentence: String {
        guard !largest.isEmpty else { return "" }
        let names: [String] = largest.map { "\($0.key) (\(formatBytes($0.value)))" }
        return " Its largest namespaces are \(formatList(names))."
    }

    var evidence: [Evidence] { largest.prefix(1).map { Evidence("largest_namespace", $0.key) } }

    /// The start of a sentence about rejected writes.
    var rejection: String { largest.isEmpty ? "The cluster rejects" : "The node's largest namespaces reject" }
}

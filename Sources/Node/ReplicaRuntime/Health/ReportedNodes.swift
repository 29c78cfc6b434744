import Primitives

/// The nodes that peers have recently listed in one query parameter of their requests.
struct ReportedNodes {
    /// How long a peer's report stays valid.
    static let reportTTL: Instant.TimeAmount = .seconds(2)

    private let prefix: String
    private var reports: [NodeID: (nodes: [NodeID], until: Instant)] = [:]

    init(parameter: String) { prefix = parameter + "=" }

    /// Returns nil if there are no nodes. Earlier releases ignore a parameter that they do not know.
    func query(for nodes: Set<NodeID>) -> String? {
        nodes.isEmpty ? nil : prefix + nodes.sorted().map { "\($0.rawValue)" }.joined(separator: ",")
    }

    /// The query string may have other parameters.
    mutating func record(_ query: [UInt8], from peer: NodeID, at now: Instant) {
        guard !query.isEmpty || !reports.isEmpty else { return }
        let list: ArraySlice<UInt8>? = query.split(separator: UInt8(ascii: "&"))
            .first { $0.starts(with: prefix.utf8) }?.dropFirst(prefix.utf8.count)
        let nodes: [NodeID] = String(decoding: list ?? [], as: UTF8.self).split(separator: ",")
            .compactMap { UInt64($0).map { NodeID($0) } }
        reports[peer] = nodes.isEmpty ? nil : (nodes, now + Self.reportTTL)
    }

    func all(at now: Instant) -> Set<NodeID> {
        Set(reports.values.filter { $0.until > now }.flatMap(\.nodes))
    }

    func selfReported(at now: Instant) -> Set<NodeID> {
        Set(reports.filter { $0.value.until > now && $0.value.nodes.contains($0.key) }.keys)
    }
}

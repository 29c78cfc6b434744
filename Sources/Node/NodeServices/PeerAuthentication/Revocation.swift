package import Primitives

/// The former members that must not get a peer secret. It travels with the secret, because a node may receive
/// that before it learns of their removal.
package struct Revocation: Sendable, Equatable {
    /// Node IDs have no meaning in another history.
    private let history: HistoryStamp
    private let nodes: [ClosedRange<UInt64>]

    package init(history: HistoryStamp, nodes: [ClosedRange<UInt64>]) {
        self.history = history
        self.nodes = nodes
    }

    func includes(_ node: NodeID, of history: HistoryStamp) -> Bool {
        history == self.history && nodes.contains { $0.contains(node.rawValue) }
    }
}

extension Revocation: LosslessStringConvertible {
    package var description: String {
        ([history.description] + nodes.map { "\($0.lowerBound)-\($0.upperBound)" }).joined(separator: ",")
    }

    package init?(_ text: String) {
        let parts: [Substring] = text.split(separator: ",")
        guard let history = parts.first.flatMap({ HistoryStamp(String($0)) }) else { return nil }
        var nodes: [ClosedRange<UInt64>] = []
        for part in parts.dropFirst() {
            let bounds: [UInt64] = part.split(separator: "-").compactMap { UInt64($0) }
            guard bounds.count == 2, bounds[0] <= bounds[1] else { return nil }
            nodes.append(bounds[0]...bounds[1])
        }
        self.init(history: history, nodes: nodes)
    }
}

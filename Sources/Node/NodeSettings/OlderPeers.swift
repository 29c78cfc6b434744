package import Primitives

/// The nodes that can't run at the oldest format level that is served, and to which no node speaks.
package enum OlderPeers {
    package static let upgradeStep: String =
        "upgrade all nodes to 0.5.0 and restart them without --max-level first, or stop all nodes and start "
        + "this release on their data directories"

    /// Whether a node with this highest level is too old. The first release reports none.
    package static func includes(_ level: FormatLevel?) -> Bool { level.map { $0 < .oldestServed } ?? true }
}

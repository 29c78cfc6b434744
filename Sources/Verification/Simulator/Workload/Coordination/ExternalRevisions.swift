// The linearizability and revision checkers must account for every revision. Some revisions come from lease
// expiry and other writes that are not recorded as client operations, so they are collected here from the
// nodes' change events.

import Linearizability
import Primitives
import Store

/// The revisions created by writes that are not among the recorded client operations, such as lease expiry.
struct ExternalRevisions: Sendable {
    /// Each revision, with the time when the first node applied it.
    private(set) var found: [(revision: Revision, at: Int64)] = []
    /// Whether all revisions from unrecorded writes were found. Some can be missed, because a node may
    /// compact its change events in the same event loop iteration that creates them.
    private(set) var isComplete = true
    private var known = Revision(1)

    /// Records the new revisions in a node's state.
    mutating func record(_ keyspace: Keyspace, at time: Int64) {
        guard keyspace.revision > known else { return }
        switch keyspace.changeIndices(from: known.next) {
        case .success(let positions):
            for position in positions {
                let revision = keyspace.changeRevision(at: position)
                guard keyspace.change(at: position).key.first == CoordinationClient.keyPrefix,
                    found.last?.revision != revision
                else { continue }
                found.append((revision, time))
            }
        case .failure: isComplete = false
        }
        known = keyspace.revision
    }

    /// The revisions in the checkers' format, each as a dummy write to a key that no client reads.
    var recorded: [HistoryOperation] {
        found.map { revision, time in
            let number = 1_000_000 + Int(revision.rawValue)
            return HistoryOperation(
                id: number, client: number, node: "n0",
                action: .put([CoordinationClient.keyPrefix] + Array("\(revision)".utf8), value: [], if: nil),
                invoked: time - 1, returned: time + 1,
                outcome: .ok(.written(revision: revision, createRevision: revision, version: 1)))
        }
    }
}

import Primitives
import Store

/// A model of the root group, which applies the real catalogue actions in one order.
struct SimulatedCatalogue {
    struct Version {
        let namespaces: [Namespace]

        init(_ keyspace: Keyspace) { namespaces = keyspace.namespaces().sorted { $0.group < $1.group } }

        subscript(group: GroupID) -> Namespace? { namespaces.first { $0.group == group } }
    }

    private(set) var keyspace = Keyspace(limits: Store.Limits())
    private var index: UInt64 = 0

    /// Applies an action. A rejected one changes nothing.
    mutating func apply(_ action: some Action) {
        index += 1
        let command = Command(
            requestID: RequestID(high: 1, low: index), time: WallTime(milliseconds: 1_000),
            operation: .act(action))
        _ = keyspace.apply(command, index: LogIndex(index), term: Term(1))
    }
}

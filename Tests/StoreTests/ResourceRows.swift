@testable import Store

extension Coordination {
    /// The rows that describe the store as a whole, and outlive every resource.
    private static let permanentKinds: [RowKind] = [
        .agreedLevel, .longestLease, .compactTime, .compactedDeletion, .deletionFloor, .tokenSeed, .logChain,
    ]

    private var permanentRows: (count: Int, bytes: Int) {
        var total = (count: 0, bytes: 0)
        for kind in Self.permanentKinds {
            forEach(RowKey(kind)) { key, value in
                total = (total.count + 1, total.bytes + key.bytes.count + value.count)
                return true
            }
        }
        return total
    }

    /// The number and the size of all other rows, which must disappear with their resources.
    var resourceRowCount: Int { count - permanentRows.count }
    var resourceBytes: Int { byteCount - permanentRows.bytes }
}

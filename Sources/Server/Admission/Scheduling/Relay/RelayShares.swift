/// Divides a node's relayed calls. Any client may use most of them, but the rest is kept for the namespaces
/// and clients that have few.
package struct RelayShares {
    /// A client in a namespace with many calls may have this part of the remaining ones.
    private static let sourceDivisor: Int = 8

    private(set) var count: Int = 0
    private var byNamespace: [String: Int] = [:]
    private var byOwner: [FlowKey: Int] = [:]

    package mutating func add(_ change: Int, for owner: FlowKey) {
        func changed(_ old: Int?) -> Int? { old == -change ? nil : (old ?? 0) + change }
        count += change
        byNamespace[owner.namespace] = changed(byNamespace[owner.namespace])
        byOwner[owner] = changed(byOwner[owner])
    }

    /// Streams and long polls leave more than short requests, and only renewals get the very last calls.
    package func hasRoom(for owner: FlowKey, isLongLived: Bool, limit: Int) -> Bool {
        let common: Int = limit - limit / (isLongLived ? 4 : 16)
        if count < common { return true }
        let free: Int = (common + limit) / 2 - count
        return byNamespace[owner.namespace] ?? 0 < free || (byOwner[owner] ?? 0) * Self.sourceDivisor < free
    }
}

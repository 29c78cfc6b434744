import Primitives

@testable import Store

extension Keyspace {
    /// Returns an empty store of an established cluster, whose leader has no history ID left to propose.
    static func identified(limits: Limits, level: FormatLevel = .newest) -> Keyspace {
        var keyspace = Keyspace(limits: limits, level: level)
        if level >= .oldestServed { keyspace.setHistory(HistoryStamp(id: HistoryID(1), since: .zero)) }
        return keyspace
    }
}

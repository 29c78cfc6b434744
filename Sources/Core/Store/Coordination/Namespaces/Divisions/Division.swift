import Primitives

/// The latest division of a namespace, as the root group stores it.
///
/// Each group prepares its parents and reports that. The last report replaces the parents with their
/// children in the catalogue; an obstacle leaves the catalogue as it is. The groups then follow.
package struct Division: FieldCodable, Equatable {
    package enum State: UInt8, BinaryCodable, Sendable {
        case preparing = 1
        case done, refused
    }

    /// A division that takes longer has probably lost a group, so it no longer holds up a restore.
    fileprivate static let overdueMilliseconds: Int64 = 30_000

    var name: String = ""
    package internal(set) var state: State = .preparing
    package internal(set) var plan: DivisionPlan = DivisionPlan()
    /// In the order of their indexes.
    var parents: [ShardID] = []
    /// The last revision of each parent; zero until it is prepared.
    var revisions: [Revision] = []
    package internal(set) var obstacle: String?
    var startedAt: WallTime = WallTime(milliseconds: 0)

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&name, &state, &plan)
        try f.hidden(&parents, &revisions)
        try f.hidden(&obstacle, &startedAt)
        try f.check(revisions.count == parents.count)
    }
}

extension Keyspace {
    package func division(of namespace: String) -> Division? {
        coordination.value(RowKey(.division, namespace))
    }

    /// Whether a division of the namespace has begun, and is not decided yet.
    package func isDividing(_ namespace: String) -> Bool {
        guard let division = division(of: namespace), division.state == .preparing else { return false }
        return division.parents == shards(of: namespace).map(\.shardID)
    }

    /// Of a restore and an overdue division, the one that finishes first makes the other fail.
    func checkNoDivision(beforeRestoring namespace: String) throws(Rejection) {
        guard isDividing(namespace), let start = division(of: namespace)?.startedAt,
            lastTime.milliseconds - start.milliseconds < Division.overdueMilliseconds
        else { return }
        throw .namespace(.restoreConflict("the namespace '\(namespace)' is being divided: retry in 30 s"))
    }

    mutating func set(_ division: Division) {
        coordination.set(RowKey(.division, division.name), division)
        // The groups learn of it with the catalogue.
        coordination.notifications.append(.changed(RowKey(.namespace, division.name)))
    }

    mutating func forgetDivisions(of namespace: String) {
        coordination.remove(RowKey(.division, namespace))
        coordination.remove(RowKey(.shardLineage, namespace))
    }

    /// Whether an operation begins a division, which some members cannot decode yet.
    package func lacksSupport(forDivisionIn operation: Operation) -> Bool {
        agreedLevel < .sharedGroups && operation.action is DivideNamespace
    }
}

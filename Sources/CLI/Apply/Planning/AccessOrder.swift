import Store

/// Orders changes of access control, so that no user has a mix of the old and the new permissions in between.
struct AccessOrder {
    /// Where references leave a choice, permissions are added before others are taken away.
    private enum Phase: Comparable { case granting, assigning, narrowing, deleting }

    private var prerequisites: [ResourceID: [ResourceID]] = [:]
    private var remaining: [ResourceID: Change] = [:]
    private var visiting: Set<ResourceID> = []
    private(set) var changes: [Change] = []

    /// Returns nil if there is no such order, as when two users exchange roles that both change.
    init?(_ unordered: [Change], from current: [ResourceID: Tree], to manifest: Manifest) {
        var phases: [Phase: [ResourceID]] = [:]
        for change in unordered {
            let id: ResourceID = change.id
            let old: Tree? = current[id]
            let new: Tree? = manifest.declared[id]?.settings
            remaining[id] = change
            phases[Self.phase(of: id, from: old, to: new), default: []].append(id)
            // A user must meet neither the old grants of a role that it gets, nor the new ones of a role that
            // it loses.
            prerequisites[id, default: []] += Self.targets(of: id, in: new, butNot: old)
            for target in Self.targets(of: id, in: old, butNot: new) {
                prerequisites[target, default: []].append(id)
            }
        }
        for id in phases.sorted(by: { $0.key < $1.key }).flatMap(\.value) {
            guard visit(id) else { return nil }
        }
    }

    private mutating func visit(_ id: ResourceID) -> Bool {
        guard let change = remaining[id] else { return true }
        guard visiting.insert(id).inserted else { return false }
        for earlier in prerequisites[id] ?? [] {
            guard visit(earlier) else { return false }
        }
        remaining[id] = nil
        changes.append(change)
        return true
    }

    private static func phase(of id: ResourceID, from old: Tree?, to new: Tree?) -> Phase {
        guard let new else { return .deleting }
        guard id.kind == .role else { return .assigning }
        let kept: [Grant] = grants(of: id, new)
        return grants(of: id, old ?? new).allSatisfy { kept.contains($0) } ? .granting : .narrowing
    }

    private static func grants(of role: ResourceID, _ settings: Tree) -> [Grant] {
        (ServerRules.operation(role, settings)?.action as? PutRole)?.grants ?? []
    }

    private static func targets(of id: ResourceID, in settings: Tree?, butNot other: Tree?) -> [ResourceID] {
        guard let settings else { return [] }
        let common: [(field: String, target: ResourceID)] =
            other.map { AccessModel.references(of: id, $0) } ?? []
        return AccessModel.references(of: id, settings)
            .filter { reference in !common.contains { $0 == reference } }.map(\.target)
    }
}

import Store

/// Orders changes of access control, so that users have the old or the new permissions in between.
struct AccessOrder {
    /// Where references leave a choice, permissions are added before others are taken away. Both happen
    /// behind the old and the new denials, and after logins have been narrowed.
    private enum Phase: Comparable {
        case restricting, granting, assigning, narrowing, deleting, liftingDenials
    }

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
            let before: [Grant] = Self.denials(of: id, old) { current[$0] }
            let after: [Grant] = Self.denials(of: id, new) { manifest.declared[$0]?.settings ?? current[$0] }
            var phase: Phase = Self.phase(of: id, from: old, to: new)
            if new != nil, !before.allSatisfy({ after.contains($0) }) { phase = .liftingDenials }
            if old != nil, !after.allSatisfy({ before.contains($0) }) { phase = .restricting }
            phases[phase, default: []].append(id)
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
        if let old, id.kind == .binding, Change(id, from: old, to: new)?.fields.contains("claims") == true {
            return .restricting
        }
        guard id.kind == .role else { return .assigning }
        let kept: [Grant] = grants(of: id, new)
        return grants(of: id, old ?? new).allSatisfy { kept.contains($0) } ? .granting : .narrowing
    }

    /// Returns the denials of a role, or of the roles that a user or binding assigns.
    private static func denials(of id: ResourceID, _ settings: Tree?, roles: (ResourceID) -> Tree?) -> [Grant]
    {
        guard let settings else { return [] }
        if id.kind == .role { return grants(of: id, settings).filter(\.isDenial) }
        return targets(of: id, in: settings, butNot: nil).filter { $0.kind == .role }
            .flatMap { denials(of: $0, roles($0), roles: roles) }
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

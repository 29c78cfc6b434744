import CLISupport
import JSON
import ParleyClient

/// Plans, describes and makes the changes of `parley apply`.
package struct ApplyRun {
    private static let maxPlans: Int = 3

    private let manifest: Manifest
    private let cluster: Cluster
    private let ownership: Ownership
    private let warn: (String) -> Void
    private let plan: Planner

    package init(
        _ manifest: Manifest, on cluster: Cluster, prunes: Bool, adopts: Bool,
        warn: @escaping (String) -> Void
    ) throws {
        self.manifest = manifest
        self.cluster = cluster
        self.warn = warn
        ownership = try Ownership(manifest, prunes: prunes, adopts: adopts)
        plan = try Planner(manifest, ownership, on: cluster)
        for warning in plan.warnings { warn(warning) }
    }

    package var hasChanges: Bool { !plan.steps.isEmpty }

    package var difference: String {
        let changes: [Change] = plan.changes
        let cascaded: Int = Set(plan.cascades.values.joined().compactMap(\.deleted)).count
        let counts: [String] = Change.Action.allCases.map { action in
            let direct: Int = changes.count { $0.action == action }
            return "\(action == .delete ? direct + cascaded : direct) to \(action)"
        }
        var lines: [String] = []
        for change in changes {
            lines.append("\(change.action.rawValue) \(change.id)")
            lines += change.details.map { "    \($0)" }
            lines += cascades(of: change).map { "    ! \($0)" }
        }
        return (lines + [hasChanges ? counts.joined(separator: ", ") : "no changes"]).joined(separator: "\n")
    }

    package var json: String {
        let items: [JSONValue] = plan.changes.map { change in
            .object([
                .init("action", .string("\(change.action)")), .init("kind", .string(change.id.kind.rawValue)),
                .init("namespace", .string(change.id.namespace)), .init("name", .string(change.id.name)),
                .init("difference", .array(change.details.map(JSONValue.string))),
                .init("cascades", .array(cascades(of: change).map(JSONValue.string))),
            ])
        }
        return String(
            decoding: JSONValue.object([.init("changes", .array(items))]).serialized(), as: UTF8.self)
    }

    /// Describes the deletions that no file asks for by name; nil if there are none. A missing, misnamed or
    /// truncated file has the same effect as a deliberate edit, so only a person can tell them apart.
    package var unconfirmedDeletions: String? {
        let ids: [ResourceID] = plan.changes.filter { manifest.removed[$0.id] == nil }
            .flatMap { plan.deletions(by: $0) }.filter { manifest.removed[$0] == nil }
        let trimmed: [ResourceID] = plan.cascades.filter { $0.value.contains(where: \.needsConfirmation) }
            .keys.sorted()
        let names: [String] = ids.map { "the \($0)" } + trimmed.map { "messages of the \($0)" }
        guard let first = names.first else { return nil }
        let others: Int = Set(names).count - 1
        return first + (others == 0 ? "" : " and \(others) more")
    }

    private func cascades(of change: Change) -> [String] { (plan.cascades[change.id] ?? []).map(\.text) }

    package func checkAdministrator() throws { try plan.checkAdministrator() }
    package func checkPermissions() throws { try plan.checkPermissions() }

    package func write() throws {
        do {
            let announced: Set<Change> = Set(plan.changes)
            var steps: [Step] = plan.steps
            var plans: Int = 1
            // The other write may be the last one of a killed run. Only changes that were printed are made.
            while let conflict = try steps.first(where: { try !perform($0) }) {
                let next: Planner = try Planner(manifest, ownership, on: cluster)
                steps = next.steps
                plans += 1
                let unexpected: Change? = next.changes.first { change in
                    !announced.contains(change)
                        || !Set(next.deletions(by: change)).isSubset(of: plan.deletions(by: change))
                }
                guard unexpected != nil || plans > Self.maxPlans else { continue }
                let subject: String = (unexpected ?? conflict.changes.first)?.id.description ?? "keys"
                throw CommandFailure(.preconditionFailed, "another client has changed the \(subject)")
            }
        } catch let failure as CommandFailure {
            throw CommandFailure(
                failure.code, "the apply is incomplete, and can be repeated: \(failure.message)")
        }
    }

    /// Returns false if the step's condition failed.
    private func perform(_ step: Step) throws -> Bool {
        let isDeletion: Bool = step.request.method == "DELETE"
        let conflicts: [Int] = [Status.preconditionFailed] + (isDeletion ? [Status.notFound] : [])
        var request: ParleyRequest = step.request
        // The condition fails for a repetition.
        request.isIdempotent = true
        guard let response = try cluster.send(request, to: step.store, tolerating: conflicts) else {
            return false
        }
        if let warning = response.header("parley-warning") { warn(warning) }
        if let id = step.changes.first?.id, id.kind == .namespace { try cluster.awaitCreation(of: id) }
        return true
    }
}

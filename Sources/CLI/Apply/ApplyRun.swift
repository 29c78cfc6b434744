import CLISupport
import JSON
import ParleyClient

/// Plans, describes and makes the changes of `parley apply`.
package struct ApplyRun {
    private static let maxPlans: Int = 3

    private let manifest: Manifest
    private let cluster: Cluster
    private let prunes: Bool
    private let warn: (String) -> Void
    private let plan: Planner

    package init(_ manifest: Manifest, on cluster: Cluster, prunes: Bool, warn: @escaping (String) -> Void)
        throws
    {
        self.manifest = manifest
        self.cluster = cluster
        self.prunes = prunes
        self.warn = warn
        plan = try Planner(manifest, on: cluster, prunes: prunes)
        for warning in plan.warnings { warn(warning) }
    }

    package var hasChanges: Bool { !plan.steps.isEmpty }

    package var difference: String {
        let changes: [Change] = plan.changes
        let counts: [String] = Change.Action.allCases.map { action in
            "\(changes.count(where: { $0.action == action })) to \(action)"
        }
        let lines: [String] = changes.flatMap { change -> [String] in
            ["\(change.action.rawValue) \(change.id)"] + change.details.map { "    \($0)" }
        }
        return (lines + [hasChanges ? counts.joined(separator: ", ") : "no changes"]).joined(separator: "\n")
    }

    package var json: String {
        let items: [JSONValue] = plan.changes.map { change in
            .object([
                .init("action", .string("\(change.action)")), .init("kind", .string(change.id.kind.rawValue)),
                .init("namespace", .string(change.id.namespace)), .init("name", .string(change.id.name)),
                .init("difference", .array(change.details.map(JSONValue.string))),
            ])
        }
        return String(
            decoding: JSONValue.object([.init("changes", .array(items))]).serialized(), as: UTF8.self)
    }

    package func write() throws {
        try plan.checkPermissions()
        do {
            let announced: Set<Change> = Set(plan.changes)
            var steps: [Step] = plan.steps
            var plans: Int = 1
            // The other write may be the last one of a killed run. Only changes that were printed are made.
            while let conflict = try steps.first(where: { try !perform($0) }) {
                steps = try Planner(manifest, on: cluster, prunes: prunes).steps
                plans += 1
                let unexpected: Change? = steps.flatMap(\.changes).first { !announced.contains($0) }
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

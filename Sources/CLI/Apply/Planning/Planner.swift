import CLISupport
import ParleyClient
import Store

/// Compares a manifest with a cluster, and lists the writes that make them equal. It only reads.
struct Planner {
    private let cluster: Cluster
    private let manifest: Manifest
    private let prunedOwners: Set<String>
    private var layouts: [String: Layout] = [Namespace.defaultName: Layout(Namespace.defaultName)]
    private(set) var steps: [Step] = []
    private(set) var warnings: [String] = []

    init(_ manifest: Manifest, on cluster: Cluster, prunes: Bool) throws {
        self.cluster = cluster
        self.manifest = manifest
        prunedOwners = prunes ? try manifest.ownersToPrune() : []
        let resources: [Resource] = manifest.resources
        for resource in resources where resource.id.kind == .namespace { try planNamespace(resource) }
        try findNamespaces()
        for kind in Kind.access + Kind.local {
            for resource in resources where resource.id.kind == kind { try plan(resource) }
        }
        let namespaces: [Layout] = layouts.values.sorted { $0.name < $1.name }
        var skipped: Set<String> = []
        for layout in namespaces where prunes && !layout.isNew {
            do {
                try prune(layout)
            } catch let failure as CommandFailure where failure.code == .unavailable {
                guard layout.name != Namespace.defaultName,
                    !manifest.documents.contains(where: { $0.namespace == layout.name })
                else { throw failure }
                skipped.insert(layout.name)
                warnings.append("the namespace '\(layout.name)' is not pruned: \(failure.message)")
            }
        }
        steps.removeAll { skipped.contains($0.changes.first?.id.namespace ?? "") }
        for layout in namespaces where !skipped.contains(layout.name) {
            let keys: KeyPlanner = KeyPlanner(
                cluster: cluster, manifest: manifest, layout: layout, prunedOwners: prunedOwners)
            steps += try keys.steps()
            if !layout.isNew { try warnOfOtherOwners(in: layout, keys) }
        }
        let access: [Change] = changes.filter { Kind.access.contains($0.id.kind) }
        if !access.isEmpty {
            var model: AccessModel = try AccessModel(of: cluster)
            let ordered: [Change] = order(access, from: model.resources)
            try model.check(ordered, of: manifest)
        }
        try collectWarnings()
    }

    /// A quota has a step for each shard, but is listed once.
    var changes: [Change] {
        var seen: Set<Change> = []
        return steps.flatMap(\.changes).filter { seen.insert($0).inserted }
    }

    /// Rearranges the steps of access control among their own positions.
    private mutating func order(_ access: [Change], from current: [ResourceID: Tree]) -> [Change] {
        guard let ordered = AccessOrder(access, from: current, to: manifest)?.changes else {
            warnings.append(
                "roles change together with their users, which briefly have a mix of the old and the new "
                    + "permissions; to avoid that, first apply only the removal of roles from users")
            return access
        }
        var positions: [Change: Int] = [:]
        for (index, step) in steps.enumerated() {
            if let change = step.changes.first { positions[change] = index }
        }
        let sources: [Int] = ordered.compactMap { positions[$0] }
        let planned: [Step] = steps
        for (position, source) in zip(sources.sorted(), sources) { steps[position] = planned[source] }
        return ordered
    }

    // MARK: Namespaces

    private mutating func planNamespace(_ resource: Resource) throws {
        let id: ResourceID = resource.id
        var layout: Layout = Layout(id.name, settings: resource.settings)
        let current = try cluster.get(id.path, tolerating: [Status.notFound])
        layout.isNew = current == nil
        layouts[id.name] = layout
        guard let current else {
            try checkPlacement(of: resource)
            return try plan(resource)
        }
        guard Layout(id.name, settings: current.body).sharding == layout.sharding else {
            let shards: Int = current.body["shards"]?.integer ?? 1
            let depth: String = current.body["depth"]?.text.map { " and depth: \($0)" } ?? ""
            throw resource.failure(
                "it has shards: \(shards)\(depth), which cannot be changed", field: "shards")
        }
        try cluster.awaitCreation(of: id)
        let new: Tree = resource.settings
        var old: Tree = Kind.namespace.settings(in: current.body)
        // What the file does not say about placement is left to the cluster and its operators.
        for name in ["replicas", "nodes"] where new[name] == nil { old = old.setting(name, to: nil) }
        if old["nodes"]?.texts.sorted() == new["nodes"]?.texts.sorted() {
            old = old.setting("nodes", to: new["nodes"])
        }
        guard let change = Change(id, from: old, to: new) else { return }
        if change.fields.contains(where: ["replicas", "nodes", "leader_zone"].contains) {
            try checkPlacement(of: resource)
        }
        let members: [Tree.Member] = change.fields.map { name in
            let reset: Tree? = Kind.namespace.resets.first { $0.key == name }?.value
            return Tree.Member(name: name, value: new[name] ?? reset ?? .null)
        }
        let patch: Tree = Tree(.mapping(members))
        try add(
            ParleyRequest("PATCH", id.path, json: patch.json), ifMatch: current.etag, change, in: id.namespace
        )
    }

    private func checkPlacement(of resource: Resource) throws {
        guard let nodes = try cluster.get("/placement", tolerating: [Status.forbidden])?.body["nodes"] else {
            return
        }
        let names: [String] = nodes.elements.compactMap { $0["name"]?.text }
        if let unknown = resource.settings["nodes"]?.texts.first(where: { !names.contains($0) }) {
            throw resource.failure("there is no member '\(unknown)'", field: "nodes")
        }
        if let zone = resource.settings["leader_zone"], !zone.isNull, let name = zone.text, !name.isEmpty,
            !nodes.elements.contains(where: { $0["zone"]?.text == name })
        {
            throw resource.failure("no node is in the zone '\(name)'", field: "leader_zone")
        }
        if resource.settings["replicas"]?.integer ?? 0 > names.count {
            throw resource.failure(
                "replicas exceeds the number of members, \(names.count)", field: "replicas")
        }
    }

    private mutating func findNamespaces() throws {
        // The file of a namespace may be gone, so pruning looks at all that the caller can see.
        if !prunedOwners.isEmpty {
            for item in try cluster.list(.namespace, tolerating: [Status.forbidden])
            where layouts[item.name] == nil && item.value["state"]?.text != "creating" {
                layouts[item.name] = Layout(item.name, settings: item.value)
            }
        }
        for document in manifest.documents where layouts[document.namespace] == nil {
            let name: String = document.namespace
            guard let settings = try namespace(name) else {
                throw document.location.failure(
                    "there is no namespace '\(name)'; to create it, write namespace: {name: \(name)}")
            }
            let hasKeys: Bool = manifest.resources.contains { $0.id.namespace == name && $0.id.kind == .key }
            if settings.isNull, hasKeys,
                try cluster.get(
                    "/auth/whoami", from: "\(name).1", tolerating: [Status.notFound, Status.badRequest])
                    != nil
            {
                throw document.location.failure(
                    "permission_denied: finding the shards of the keys needs read=cluster or admin=\(name)/*")
            }
            layouts[name] = Layout(name, settings: settings)
        }
    }

    /// Returns a namespace's settings: null if the caller may not see them, and nil if it does not exist.
    private func namespace(_ name: String) throws -> Tree? {
        let path: String = ResourceID(.namespace, name).path
        if let found = try cluster.get(path, tolerating: [Status.forbidden, Status.notFound]) {
            return found.body
        }
        return try cluster.get("/auth/whoami", from: name, tolerating: [Status.notFound]).map { _ in .null }
    }

    // MARK: Settings

    private mutating func plan(_ resource: Resource) throws {
        let id: ResourceID = resource.id
        let layout: Layout = layouts[id.namespace] ?? Layout(id.namespace)
        try ServerRules.validate(resource, sharding: layout.sharding)
        // Each shard has its own copy of a quota, and an interrupted write may have reached only some.
        for store in id.kind == .quota ? layout.stores : [layout.name] {
            let current =
                layout.isNew ? nil : try cluster.get(id.path, from: store, tolerating: [Status.notFound])
            let old: Tree? = current.map { id.kind.settings(in: $0.body) }
            let repair: Change? = current?.body["unauthorized"].map { _ in
                Change(id, clearing: "unauthorized")
            }
            guard let change = Change(id, from: old, to: resource.settings) ?? repair else { continue }
            var request: ParleyRequest = id.put(resource.settings)
            if let current {
                if change.fields.contains("order"),
                    ["ready", "in_flight", "delayed"].contains(where: { (current.body[$0]?.integer ?? 0) > 0 }
                    )
                {
                    throw resource.failure("the order can change only while it is empty", field: "order")
                }
                try add(request, ifMatch: current.etag, change, in: store)
                continue
            }
            request.headers.append(("If-None-Match", "*"))
            if let owner = resource.owner, id.kind.isPrunable {
                request.headers.append(("Parley-Owner", owner))
            }
            steps.append(Step(store: store, request: request, changes: [change]))
        }
    }

    /// Returns the settings that have an owner, in the order in which they can be deleted.
    private func labels(in store: String, of layout: Layout) throws -> [(id: ResourceID, owner: String)] {
        let labels: [Tree] = try cluster.list("/auth/owners", from: store, tolerating: [Status.forbidden])
        var found: [(id: ResourceID, owner: String)] = []
        for kind in Kind.allCases.reversed() where kind.isPrunable {
            for label in labels where [kind.rawValue, kind.section].contains(label["kind"]?.text) {
                let id: ResourceID = ResourceID(kind, label["name"]?.text ?? "", in: layout.name)
                if let owner = label["owner"]?.text, id.namespace == layout.name { found.append((id, owner)) }
            }
        }
        return found
    }

    private mutating func prune(_ layout: Layout) throws {
        for store in layout.stores {
            for (id, owner) in try labels(in: store, of: layout)
            where prunedOwners.contains(owner) && manifest.declared[id] == nil {
                guard let current = try cluster.get(id.path, from: store, tolerating: [Status.notFound])
                else { continue }
                let request: ParleyRequest = ParleyRequest(
                    "DELETE", id.path, headers: [("Parley-Owner", owner)])
                try add(request, ifMatch: current.etag, Change(deleting: id), in: store)
            }
        }
    }

    private mutating func add(
        _ request: ParleyRequest, ifMatch etag: String?, _ change: Change, in store: String
    )
        throws
    {
        guard let etag else {
            throw CommandFailure(.failure, "the \(change.id) has no ETag: finish the cluster's upgrade first")
        }
        var request: ParleyRequest = request
        request.headers.append(("If-Match", etag))
        steps.append(Step(store: store, request: request, changes: [change]))
    }

    // MARK: Checks

    /// A file without an owner, such as an export, claims nothing.
    private mutating func warnOfOtherOwners(in layout: Layout, _ keys: KeyPlanner) throws {
        guard manifest.resources.contains(where: { $0.owner != nil && $0.id.namespace == layout.name }) else {
            return
        }
        let owners: Set<String> = Set(manifest.documents.compactMap(\.owner))
        let labelled: [(id: ResourceID, owner: String)] = try layout.stores.flatMap {
            try labels(in: $0, of: layout)
        }
        var seen: Set<ResourceID> = []
        for (id, owner) in try labelled + keys.foreignKeys(besides: owners) where !owners.contains(owner) {
            guard let resource = manifest.declared[id], seen.insert(id).inserted else { continue }
            warnings.append(
                "\(resource.location): the \(id) belongs to '\(Terminal.printable(owner.rawBytes))', "
                    + "whose --prune can delete it; to take it over, delete it and apply again")
        }
    }

    private mutating func collectWarnings() throws {
        var seen: Set<String> = Set(layouts.keys)
        for grant in manifest.resources.flatMap({ $0.settings["grants"]?.elements ?? [] }) {
            guard let name = Grant([], to: grant["resource"]?.text ?? "")?.namespace,
                seen.insert(name).inserted,
                try namespace(name) == nil
            else { continue }
            warnings.append(
                "\(grant.location): the grant is for the namespace '\(name)', which does not exist")
        }
        let created: [Change] = changes.filter { $0.action == .create && $0.id.kind.isPrunable }
        if let first = created.compactMap({ manifest.declared[$0.id] }).first(where: { $0.owner == nil }) {
            warnings.append("\(first.location): what is created without an 'owner' can never be pruned")
        }
    }

    /// Throws if the caller lacks the permission for a step, so that none of them is made.
    func checkPermissions() throws {
        let auth: Tree? = try cluster.get("/auth", tolerating: [Status.unauthorized])?.body
        if auth?["has_administrator"]?.text == "false",
            changes.contains(where: { $0.id.kind == .quota || Kind.access.contains($0.id.kind) })
        {
            throw CommandFailure(.failure, "there is no administrator yet: run parley auth bootstrap")
        }
        if let change = changes.first(where: { $0.id.kind == .issuer && $0.action != .delete }),
            try cluster.get("/auth/whoami")?.body["token"]?["binding"] != nil
        {
            throw CommandFailure(
                .failure,
                "permission_denied: a login through an issuer cannot write the \(change.id): "
                    + "use a local administrator")
        }
        let isEnforced: Bool = auth?["enabled"]?.text == "true"
        var checked: Set<[String]> = []
        for step in steps {
            guard let id = step.changes.first?.id, layouts[id.namespace]?.isNew == false else { continue }
            var needed: [(action: String, resource: String)] = []
            switch id.kind {
            case .key:
                var trial: ParleyRequest = step.request
                trial.query = [("dry_run", nil)]
                // An earlier step may make room.
                let isResized: Bool = steps.contains {
                    [.quota, .namespace].contains($0.changes.first?.id.kind)
                }
                try cluster.send(
                    trial, to: step.store,
                    tolerating: [Status.preconditionFailed] + (isResized ? [Status.insufficientStorage] : []))
            case .namespace: needed = [("admin", "cluster")]
            case .issuer, .role, .user, .binding, .limit, .quota: needed = [("admin", "auth")]
            case .queue, .schedule:
                let settings: Tree? = manifest.declared[id]?.settings
                needed = [("write", "\(id.kind.section):\(id.name)")]
                if let queue = settings?["dead_letter"]?.text { needed.append(("write", "queues:\(queue)")) }
                if let kind = settings?["task"]?["kind"]?.text { needed.append(("write", "tasks:\(kind)")) }
            }
            for (action, resource) in needed
            where isEnforced && checked.insert([id.namespace, resource]).inserted {
                let answer = try cluster.get(
                    "/auth/check", query: [("action", action), ("resource", resource)], from: id.namespace)
                guard answer?.body["allowed"]?.text != "true" else { continue }
                throw CommandFailure(.failure, "permission_denied: the \(id) needs \(action)=\(resource)")
            }
        }
    }
}

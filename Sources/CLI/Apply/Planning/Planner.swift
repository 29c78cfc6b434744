import CLISupport
import HTTP
import ParleyClient
import Store

/// Compares a manifest with a cluster, and lists the writes that make them equal. It only reads.
struct Planner {
    private let cluster: Cluster
    private let manifest: Manifest
    private let ownership: Ownership
    private let labels: OwnerLabels
    private var layouts: [String: Layout] = [Namespace.defaultName: Layout(Namespace.defaultName)]
    private(set) var steps: [Step] = []
    private(set) var cascades: [ResourceID: [Cascade]] = [:]
    private(set) var warnings: [String] = []

    init(_ manifest: Manifest, _ ownership: Ownership, on cluster: Cluster) throws {
        self.cluster = cluster
        self.manifest = manifest
        self.ownership = ownership
        labels = OwnerLabels(of: cluster)
        let resources: [Resource] = manifest.resources
        if let topic = resources.first(where: { $0.id.kind == .topic }),
            try cluster.status(of: Kind.topic.path) == Status.notFound
        {
            throw topic.failure("the cluster has no topics: upgrade it first")
        }
        for resource in resources where resource.id.kind == .namespace { try planNamespace(resource) }
        try findNamespaces()
        for kind in Kind.access + Kind.local {
            for resource in resources where resource.id.kind == kind { try plan(resource) }
        }
        let namespaces: [Layout] = layouts.values.sorted { $0.name < $1.name }
        var skipped: Set<String> = []
        for layout in namespaces where !ownership.deletingOwners.isEmpty && !layout.isNew {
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
            let keys: KeyPlanner = try KeyPlanner(manifest, ownership, in: layout, of: cluster)
            steps += keys.steps
            warnings += keys.warnings
        }
        try checkAccess(in: namespaces.filter { !$0.isNew && !skipped.contains($0.name) })
        try collectWarnings()
    }

    /// A quota has a step for each shard, but is listed once.
    var changes: [Change] {
        var seen: Set<Change> = []
        return steps.flatMap(\.changes).filter { seen.insert($0).inserted }
    }

    /// Returns what a change deletes, directly or by a cascade.
    func deletions(by change: Change) -> [ResourceID] {
        (change.action == .delete ? [change.id] : []) + (cascades[change.id] ?? []).compactMap(\.deleted)
    }

    /// Checks the changes of access control, finds their cascades, and makes them atomic where it matters.
    private mutating func checkAccess(in namespaces: [Layout]) throws {
        let access: [Change] = changes.filter { Kind.access.contains($0.id.kind) }
        guard !access.isEmpty else { return }
        var model: AccessModel = try AccessModel(of: cluster)
        let current: AccessModel = model
        try model.check(access, of: manifest)
        var finder: CascadeFinder = CascadeFinder(before: current.resources, manifest: manifest)
        try finder.read(for: access, in: namespaces, of: cluster)
        finder.labels = try labels.all(in: Namespace.defaultName, of: Namespace.defaultName)
        finder.planned = Set(changes.map(\.id))
        for change in access { cascades[change.id] = try finder.cascades(of: change) }
        guard current.needsTransaction(access, of: manifest) else { return }
        func isAccess(_ step: Step) -> Bool {
            step.request.method != "POST" && Kind.access.contains(step.changes[0].id.kind)
        }
        // A login ends once no binding admits it, so bindings widen first. Issuers take their users along.
        func rank(_ change: Change) -> Int {
            if change.action == .create { return 0 }
            if change.id.kind == .issuer { return 3 }
            if change.action == .delete { return 2 }
            return change.id.kind == .binding && !finder.keepsLogins(change) ? 1 : 0
        }
        let ranked: [Int: [Step]] = Dictionary(grouping: steps.filter(isAccess)) { rank($0.changes[0]) }
        let transaction: Step = Step(transaction: ranked.sorted { $0.key < $1.key }.flatMap(\.value))
        let maxBytes: Int = HTTP.Limits().body
        guard access.count <= AccessTransaction.maxWrites, transaction.request.body?.count ?? 0 <= maxBytes
        else {
            throw CommandFailure(
                .failure,
                "access control changes in one transaction of at most \(AccessTransaction.maxWrites) "
                    + "resources and \(maxBytes >> 20) MiB: apply the files in parts")
        }
        let position: Int = steps.prefix { !isAccess($0) }.count
        steps.removeAll(where: isAccess)
        steps.insert(transaction, at: position)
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
                "it has shards: \(shards)\(depth), which only parley ns set --shards can change",
                field: "shards")
        }
        try cluster.awaitCreation(of: id)
        let new: Tree = resource.settings
        var old: Tree = Kind.namespace.settings(in: current.body)
        // What the file does not say about placement is left to the cluster and its operators.
        for name in ["replicas", "nodes"] where new[name] == nil { old = old.setting(name, to: nil) }
        if old["nodes"]?.texts.sorted() == new["nodes"]?.texts.sorted() {
            old = old.setting("nodes", to: new["nodes"])
        }
        let owner: String? = try labels.owner(of: resource, in: id.namespace)
        guard
            let change = try ownership.authorize(Change(id, from: old, to: new), of: resource, ownedBy: owner)
        else { return }
        if change.fields.contains(where: ["replicas", "nodes", "leader_zone"].contains) {
            try checkPlacement(of: resource)
        }
        // An adoption alone also needs a field to write.
        let fields: [String] = change.fields == ["owner"] ? ["max_bytes"] : change.fields
        let members: [Tree.Member] = fields.filter { $0 != "owner" }.map { name in
            let reset: Tree? = Kind.namespace.resets.first { $0.key == name }?.value
            return Tree.Member(name: name, value: new[name] ?? reset ?? .null)
        }
        let patch: ParleyRequest = ParleyRequest("PATCH", id.path, json: Tree(.mapping(members)).json)
        try add(patch, ifMatch: current.etag, ownedBy: owner, change, in: id.namespace)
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
        if !ownership.deletingOwners.isEmpty {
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
            let needsShards: Bool = manifest.documents.contains {
                $0.namespace == name && ($0.hasKeys || $0.owner != nil)
            }
            if settings.isNull, needsShards,
                try cluster.get(
                    "/auth/whoami", from: "\(name).1", tolerating: [Status.notFound, Status.badRequest])
                    != nil
            {
                throw document.location.failure(
                    "permission_denied: finding the shards needs read=cluster or admin=\(name)/*")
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
            guard let current else {
                var request: ParleyRequest = id.put(resource.settings)
                request.headers.append(("If-None-Match", "*"))
                if let owner = resource.owner { request.headers.append(("Parley-Owner", owner)) }
                if let change = difference(of: resource, from: nil) {
                    steps.append(Step(store: store, request: request, changes: [change]))
                    addToggle(of: resource, for: change, in: store)
                }
                continue
            }
            let owner: String? = try labels.owner(
                of: resource, in: id.kind.holdsMessages ? layout.store(of: id.bytes) : store)
            let wanted: Change? = difference(of: resource, from: current.body)
            guard let change = try ownership.authorize(wanted, of: resource, ownedBy: owner) else { continue }
            try check(change, of: resource, against: current.body)
            try add(id.put(resource.settings), ifMatch: current.etag, ownedBy: owner, change, in: store)
            addToggle(of: resource, for: change, in: store)
        }
    }

    /// Considers the state that a resource has besides its settings.
    private mutating func check(_ change: Change, of resource: Resource, against state: Tree) throws {
        if change.fields.contains("order"),
            ["ready", "in_flight", "delayed"].contains(where: { (state[$0]?.integer ?? 0) > 0 })
        {
            throw resource.failure("the order can change only while it is empty", field: "order")
        }
        if state["has_client_secret"]?.text == "true",
            let field = change.fields.first(where: ["url", "client_id"].contains)
        {
            throw resource.failure(
                "its client secret is for the present \(field): change both with parley issuer set",
                field: field)
        }
        if change.fields.contains("retention_ms"), let limit = resource.settings["retention_ms"]?.integer,
            limit > 0, state["oldest_age_ms"]?.integer ?? 0 > limit
        {
            cascades[change.id] = [
                Cascade(text: "expires messages that have waited longer", needsConfirmation: true)
            ]
        }
        guard let put = ServerRules.operation(resource.id, resource.settings)?.action as? PutTopic,
            let count = state["messages"]?.integer, count > 0
        else { return }
        if change.fields.contains("max_bytes"), count > 1, state["bytes"]?.integer ?? 0 > put.maxBytes ?? .max
        {
            cascades[change.id] = [Cascade(text: "drops the oldest messages", needsConfirmation: true)]
        } else if Int64(state["retention_ms"]?.integer ?? 0) > put.milliseconds ?? .max {
            cascades[change.id] = [Cascade(text: "expires the messages sooner", needsConfirmation: true)]
        }
    }

    private func difference(of resource: Resource, from response: Tree?) -> Change? {
        let id: ResourceID = resource.id
        let old: Tree? = response.map { id.kind.settings(in: $0) }
        var change: Change? = Change(id, from: old, to: resource.settings)
        if change == nil, response?["unauthorized"] != nil { change = Change(id, clearing: "unauthorized") }
        // The difference of a creation has all fields already.
        guard let old, let field = id.kind.toggle?.field, let wanted = resource.settings[field],
            wanted.text != old[field]?.text ?? "false"
        else { return change }
        var toggling: Change = change ?? Change(updating: id)
        toggling.add(field, old[field], wanted)
        return toggling
    }

    /// It follows the write of the settings, whose conditions it lacks.
    private mutating func addToggle(of resource: Resource, for change: Change, in store: String) {
        guard let toggle = resource.id.kind.toggle, change.fields.contains(toggle.field) else { return }
        let isOn: Bool = resource.settings[toggle.field]?.text == "true"
        let path: String = "\(resource.id.path)/\(isOn ? toggle.verb : "resume")"
        steps.append(Step(store: store, request: ParleyRequest("POST", path, body: []), changes: [change]))
    }

    private mutating func prune(_ layout: Layout) throws {
        for store in layout.stores {
            let owned: [ResourceID: String] = try labels.all(in: store, of: layout.name)
            for kind in Kind.allCases.reversed() {
                for (id, owner) in owned.filter({ $0.key.kind == kind }).sorted(by: { $0.key < $1.key })
                where ownership.deletes(id, of: owner) {
                    guard let current = try cluster.get(id.path, from: store, tolerating: [Status.notFound])
                    else { continue }
                    let request: ParleyRequest = ParleyRequest("DELETE", id.path)
                    try add(request, ifMatch: current.etag, ownedBy: owner, Change(deleting: id), in: store)
                }
            }
        }
    }

    /// Adds a write that fails if the resource's settings or its owner have changed.
    private mutating func add(
        _ request: ParleyRequest, ifMatch etag: String?, ownedBy owner: String?, _ change: Change,
        in store: String
    ) throws {
        guard let etag else {
            throw CommandFailure(.failure, "the \(change.id) has no ETag: finish the cluster's upgrade first")
        }
        var request: ParleyRequest = request
        request.headers.append(("If-Match", etag))
        let newOwner: String? = manifest.declared[change.id]?.owner ?? owner
        if let newOwner { request.headers.append(("Parley-Owner", newOwner)) }
        if owner == nil || owner != newOwner {
            request.headers.append(("Parley-Previous-Owner", owner ?? OwnerLabel.noOwner))
        }
        steps.append(Step(store: store, request: request, changes: [change]))
    }

    // MARK: Checks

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
        let deleted: Set<ResourceID> = Set(changes.map(\.id) + cascades.values.joined().compactMap(\.deleted))
        for (id, resource) in manifest.removed.sorted(by: { $0.key < $1.key })
        where !deleted.contains(id) && layouts[id.namespace]?.isNew == false {
            let request: ParleyRequest = ParleyRequest("GET", id.path)
            guard try cluster.send(request, to: id.namespace, tolerating: [Status.notFound]) != nil else {
                continue
            }
            warnings.append(resource.failure("it stays, because it has another owner or none").message)
        }
        let created: [Change] = changes.filter { $0.action == .create && $0.id.kind.isPrunable }
        if let first = created.compactMap({ manifest.declared[$0.id] }).first(where: { $0.owner == nil }) {
            warnings.append("\(first.location): what is created without an 'owner' can never be pruned")
        }
    }

    /// Throws if a change needs an administrator, and the cluster has none.
    func checkAdministrator() throws {
        guard let id = changes.map(\.id).first(where: { $0.kind == .quota || Kind.access.contains($0.kind) }),
            try cluster.get("/auth", tolerating: [Status.unauthorized])?.body["has_administrator"]?.text
                == "false"
        else { return }
        throw CommandFailure(
            .failure, "the \(id) needs an administrator, and there is none yet: run parley auth bootstrap")
    }

    /// Throws if the caller lacks the permission for a step, so that none of them is made.
    func checkPermissions() throws {
        let auth: Tree? = try cluster.get("/auth", tolerating: [Status.unauthorized])?.body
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
            case .queue, .topic, .schedule:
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

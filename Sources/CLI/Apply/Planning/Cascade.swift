import CLISupport
import Store

/// An effect that a change has on something other than its own resource.
struct Cascade: Equatable {
    let text: String
    var deleted: ResourceID?
    /// Whether it deletes data of the changed resource.
    var needsConfirmation: Bool = false
}

/// Predicts the cascades of changes to access control.
struct CascadeFinder {
    let before: [ResourceID: Tree]
    let manifest: Manifest
    var tokens: [Tree] = []
    /// By the user with whose permissions they run.
    var schedules: [String: [ResourceID]] = [:]
    var labels: [ResourceID: String] = [:]
    /// The resources that the plan changes or deletes itself.
    var planned: Set<ResourceID> = []

    mutating func read(for changes: [Change], in namespaces: [Layout], of cluster: Cluster) throws {
        guard changes.contains(where: { $0.action != .create }) else { return }
        tokens = try cluster.list("/auth/tokens", pageCount: Cluster.largePageCount)
        guard changes.contains(where: { !deletedUsers(by: $0).isEmpty }) else { return }
        for layout in namespaces where layout.sharding.count == 1 {
            for item in try cluster.list(.schedule, from: layout.name, tolerating: [Status.forbidden]) {
                guard let user = item.value["owner"]?.text else { continue }
                schedules[user, default: []].append(ResourceID(.schedule, item.name, in: layout.name))
            }
        }
    }

    /// Throws if a cascade would delete what is not the files' to delete.
    func cascades(of change: Change) throws -> [Cascade] {
        guard change.action != .create else { return [] }
        let users: [String] = deletedUsers(by: change)
        var found: [Cascade] = []
        if change.id.kind == .issuer {
            for user in users { found += try deletion(of: user, by: change) }
        }
        for id in users.flatMap({ schedules[$0] ?? [] }) where !planned.contains(id) {
            found.append(Cascade(text: "stops the \(id)"))
        }
        let name: String = change.id.name
        let names: Set<String> = Set(users)
        func count(_ verb: String, _ noun: String, where isAffected: (Tree) -> Bool) {
            let number: Int = tokens.count(where: isAffected)
            if number > 0 { found.append(Cascade(text: "\(verb) \(formatCount(number, noun))")) }
        }
        count("revokes", "token") { names.contains($0["user"]?.text ?? "") }
        switch change.id.kind {
        case .issuer where !keepsLogins(change):
            count("revokes", "login") { token in
                before[ResourceID(.binding, token["binding"]?.text ?? "")]?["issuer"]?.text == name
                    && !names.contains(token["user"]?.text ?? "")
            }
        case .binding where !keepsLogins(change):
            found += lostRoles(by: change)
            let isCertain: Bool = change.action == .delete && before[change.id]?["user"] != nil
            count(isCertain ? "revokes" : "can revoke or shorten", "login") { $0["binding"]?.text == name }
        case .role where change.action == .delete:
            count("takes the role from", "token") { $0["roles"]?.texts.contains(name) == true }
        case .user where change.fields.contains("max_token_ttl"):
            guard manifest.declared[change.id]?.settings["max_token_ttl"] != nil else { break }
            count("can shorten", "token") { $0["user"]?.text == name }
        default: break
        }
        return found
    }

    /// Whether an issuer or a binding still admits everyone as before.
    func keepsLogins(_ change: Change) -> Bool {
        switch actions(of: change) {
        case (let old as PutIssuer, let new as PutIssuer): new.issuer.covers(old.issuer)
        case (let old as PutBinding, let new as PutBinding):
            new.binding.withdrawnRoles(since: old.binding)?.isEmpty == true
        default: false
        }
    }

    private func actions(of change: Change) -> (old: (any Action)?, new: (any Action)?) {
        let id: ResourceID = change.id
        return (
            before[id].flatMap { ServerRules.operation(id, $0)?.action },
            manifest.declared[id].flatMap { ServerRules.operation(id, $0.settings)?.action }
        )
    }

    private func users(of issuer: String) -> [String] {
        before.filter { $0.key.kind == .user && $0.value["issuer"]?.text == issuer }.keys.sorted().map(\.name)
    }

    private func deletedUsers(by change: Change) -> [String] {
        if change.id.kind == .user { return change.action == .delete ? [change.id.name] : [] }
        guard change.id.kind == .issuer, let old = actions(of: change).old as? PutIssuer,
            (actions(of: change).new as? PutIssuer)?.issuer.isKnown(as: old.issuer.url) != true
        else { return [] }
        return users(of: change.id.name)
    }

    private func deletion(of user: String, by change: Change) throws -> [Cascade] {
        let issuer: Resource? = manifest.declared[change.id]
        func failure(_ reason: String) -> CommandFailure {
            issuer?.failure("another url would delete \(reason); keep the old one in aliases", field: "url")
                ?? CommandFailure(.failure, "cannot prune the \(change.id): that would delete \(reason)")
        }
        let userID: ResourceID = ResourceID(.user, user)
        // The next login would create the user again, without its suspension.
        if issuer != nil, before[userID]?.isSuspended == true {
            throw failure("the suspended \(userID)")
        }
        return try [userID, ResourceID(.limit, user)].compactMap { (id: ResourceID) -> Cascade? in
            if let kept = manifest.declared[id] { throw failure("the \(id) of \(kept.location)") }
            guard before[id] != nil, !planned.contains(id) else { return nil }
            if let owner = labels[id], owner != labels[change.id] {
                throw failure("the \(id), which belongs to '\(owner)'")
            }
            return Cascade(text: "deletes the \(id)", deleted: id)
        }
    }

    /// The cluster shows which roles a user has, but not from which binding.
    private func lostRoles(by change: Change) -> [Cascade] {
        guard let old = (actions(of: change).old as? PutBinding)?.binding else { return [] }
        let withdrawn: Set<String> =
            (actions(of: change).new as? PutBinding)?.binding.withdrawnRoles(since: old)
            ?? Set(old.groups.flatMap(\.roles))
        guard !withdrawn.isEmpty else { return [] }
        let held: [[String]] = users(of: old.issuer).map {
            before[ResourceID(.user, $0)]?["roles"]?.texts ?? []
        }
        return withdrawn.sorted().compactMap { (role: String) -> Cascade? in
            let number: Int = held.count { $0.contains(role) }
            return number == 0
                ? nil : Cascade(text: "can take the role \(role) from \(formatCount(number, "user"))")
        }
    }
}

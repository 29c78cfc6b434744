import CLISupport
import Store

/// A copy of the cluster's access control, on which the changes are tried before any is written.
struct AccessModel {
    var resources: [ResourceID: Tree] = [:]
    /// The response of `/auth/whoami`.
    let caller: Tree

    /// Whether a user could have neither its old nor its new permissions between two of the changes.
    func needsTransaction(_ changes: [Change], of manifest: Manifest) -> Bool {
        let relevant: [Change] = changes.filter { $0.id.kind != .limit && $0.fields != ["owner"] }
        guard relevant.count > 1 else { return false }
        // A person has the roles of all group bindings that match.
        let groupBindings: Int = relevant.count { change in
            (manifest.declared[change.id]?.settings ?? resources[change.id])?["groups"] != nil
        }
        // Nothing refers to a new resource yet, and a user's roles change in one write.
        let onlyAdds: Bool = relevant.allSatisfy {
            $0.action == .create || $0.action == .update && $0.id.kind == .user
        }
        return groupBindings > 1 || !onlyAdds && !relevant.allSatisfy { $0.action == .delete }
    }

    /// Rejects references to what will not exist, and changes that would lock the caller out.
    mutating func check(_ changes: [Change], of manifest: Manifest) throws {
        let login: [ResourceID] = loginResources
        var lockout: Change?
        for change in changes {
            let resource: Resource? = manifest.declared[change.id]
            let wasAdministrator: Bool = isAdministrator
            let revokesLogin: Bool =
                login.contains(change.id) && !keepsLogins(of: change.id, resource?.settings)
            resources[change.id] = resource?.settings
            if revokesLogin || wasAdministrator && !isAdministrator { lockout = change }
            if revokesLogin { break }
            // A transaction may take the permission from one role, and give it to another.
            if isAdministrator { lockout = nil }
        }
        if let id = lockout?.id {
            let reason: String = "this would remove your own access; apply it as another administrator"
            throw manifest.declared[id]?.failure(reason)
                ?? CommandFailure(.failure, "cannot prune the \(id): \(reason)")
        }
        for resource in manifest.resources {
            for (field, target) in Self.references(of: resource.id, resource.settings)
            where resources[target] == nil {
                throw resource.failure("the \(target) does not exist, or would be pruned", field: field)
            }
        }
        let deleted: Set<ResourceID> = Set(changes.filter { $0.action == .delete }.map(\.id))
        // A user that an issuer has created follows its bindings.
        for (id, settings) in resources.sorted(by: { $0.key < $1.key })
        where id.kind != .user || !settings.isFromIssuer {
            for (_, target) in Self.references(of: id, settings) where deleted.contains(target) {
                throw CommandFailure(.failure, "cannot prune the \(target): the \(id) still needs it")
            }
        }
    }

    static func references(of id: ResourceID, _ settings: Tree) -> [(
        field: String, target: ResourceID
    )] {
        var found: [(field: String, target: ResourceID)] = []
        if id.kind == .limit, id.name != RateLimits.defaultUser {
            found.append(("", ResourceID(.user, id.name)))
        }
        if let name = settings["issuer"]?.text { found.append(("issuer", ResourceID(.issuer, name))) }
        if let name = settings["user"]?.text { found.append(("user", ResourceID(.user, name))) }
        for name in settings["roles"]?.texts ?? [] { found.append(("roles", ResourceID(.role, name))) }
        for group in settings["groups"]?.members ?? [] {
            for name in group.value.texts { found.append(("groups.\(group.name)", ResourceID(.role, name))) }
        }
        return found.filter { $0.target != .administrator }
    }

    private var binding: ResourceID { ResourceID(.binding, caller["token"]?["binding"]?.text ?? "") }

    private var user: Tree? { resources[ResourceID(.user, caller["user"]?.text ?? "")] }

    /// The issuer through which the caller has logged in, if any, and the bindings that may have admitted it.
    private var loginResources: [ResourceID] {
        let issuer: String = resources[binding]?["issuer"]?.text ?? ""
        let roles: Set<String> = user?.isFromIssuer == true ? Set(user?["roles"]?.texts ?? []) : []
        var found: [ResourceID] = [binding, ResourceID(.issuer, issuer)]
        for (id, settings) in resources where id.kind == .binding && settings["issuer"]?.text == issuer {
            let groups: [Tree.Member] = settings["groups"]?.members ?? []
            if !roles.isDisjoint(with: groups.flatMap(\.value.texts)) { found.append(id) }
        }
        return found
    }

    private func keepsLogins(of id: ResourceID, _ settings: Tree?) -> Bool {
        let old: (any Action)? = resources[id].flatMap { ServerRules.operation(id, $0)?.action }
        let new: (any Action)? = settings.flatMap { ServerRules.operation(id, $0)?.action }
        if let old = old as? PutIssuer, let new = new as? PutIssuer { return new.issuer.covers(old.issuer) }
        guard let old = old as? PutBinding, let new = new as? PutBinding else { return false }
        return new.binding.withdrawnRoles(since: old.binding)?.isDisjoint(with: user?["roles"]?.texts ?? [])
            == true
    }

    /// Whether the caller may administer users, and so undo any other loss.
    private var isAdministrator: Bool {
        let roles: [String] = user?["roles"]?.texts ?? []
        let grants: [Tree] = roles.flatMap { resources[ResourceID(.role, $0)]?["grants"]?.elements ?? [] }
            .filter { (grant: Tree) in Grant([], to: grant["resource"]?.text ?? "")?.covers(.auth) == true }
        if user?["suspended"] != nil || grants.contains(where: { $0["deny"]?.text == "true" }) {
            return false
        }
        return roles.contains(AccessRole.administrator)
            || grants.contains { $0["actions"]?.texts.contains(Permission.admin.word) == true }
    }
}

extension Tree {
    /// Whether a login has created the user that this response describes.
    var isFromIssuer: Bool { self["issuer"]?.isNull == false }
    var isSuspended: Bool { self["suspended_at"]?.isNull == false }
}

extension AccessModel {
    init(of cluster: Cluster) throws {
        self.init(caller: try cluster.get("/auth/whoami")?.body ?? .null)
        for kind in Kind.access {
            for item in try cluster.list(kind) {
                resources[ResourceID(kind, item.name)] =
                    kind == .user ? item.value : kind.settings(in: item.value)
            }
        }
    }
}

import CLISupport
import Store

/// Decides which resources a manifest may change and delete.
struct Ownership {
    private let manifest: Manifest
    private let adopts: Bool
    private let prunedOwners: Set<String>
    /// The owners of which something may be deleted.
    let deletingOwners: Set<String>

    init(_ manifest: Manifest, prunes: Bool = false, adopts: Bool = false) throws {
        if adopts, let document = manifest.documents.first(where: { $0.owner == nil }) {
            throw document.location.failure("--adopt needs an 'owner' in each document")
        }
        self.manifest = manifest
        self.adopts = adopts
        prunedOwners = prunes ? try manifest.ownersToPrune() : []
        deletingOwners = prunedOwners.union(manifest.removed.values.compactMap(\.owner))
    }

    func deletes(_ id: ResourceID, of owner: String) -> Bool {
        id.kind.isPrunable && manifest.declared[id] == nil
            && (prunedOwners.contains(owner) || manifest.removed[id]?.owner == owner)
    }

    /// Returns the change to an existing resource with its adoption, if it needs one. Throws if the files may
    /// not have the resource.
    func authorize(_ change: Change?, of resource: Resource, ownedBy current: String?) throws -> Change? {
        guard current != resource.owner else { return change }
        if adopts, let owner = resource.owner {
            var adoption: Change = change ?? Change(updating: resource.id)
            adoption.add("owner", current.map { Tree(.string($0)) }, Tree(.string(owner)))
            return adoption
        }
        // Files that delete it when it leaves them must own it, even if it is equal now.
        let isHarmless: Bool = resource.owner == nil || current == nil && !resource.id.kind.isPrunable
        if change == nil, isHarmless { return nil }
        let state: String = current.map { "it belongs to '\($0)'" } ?? "it exists, and has no owner"
        let remedy: String =
            resource.owner == nil
            ? "change it in that owner's files" : "choose another name, or take it over with --adopt"
        throw CommandFailure(.preconditionFailed, resource.failure("\(state): \(remedy)").message)
    }
}

/// The owners of a cluster's settings, as far as the caller may see them.
final class OwnerLabels {
    private let cluster: Cluster
    private var stores: [String: [ResourceID: String]] = [:]
    private var reread: Set<String> = []

    init(of cluster: Cluster) { self.cluster = cluster }

    func all(in store: String, of namespace: String) throws -> [ResourceID: String] {
        if let known = stores[store] { return known }
        var found: [ResourceID: String] = [:]
        // A namespace whose shards the caller cannot find has no list of its own.
        let tolerated: [Int] = [Status.forbidden, Status.badRequest, Status.unprocessable]
        for label in try cluster.list(
            "/auth/owners", from: store, tolerating: tolerated, pageCount: Cluster.largePageCount)
        {
            guard let kind = Kind.allCases.first(where: { $0.word == label["kind"]?.text }) else { continue }
            let id: ResourceID = ResourceID(kind, label["name"]?.text ?? "", in: namespace)
            if id.namespace == namespace { found[id] = label["owner"]?.text }
        }
        stores[store] = found
        return found
    }

    /// Reads the labels once more for a setting without one, which may be newer than the list.
    func owner(of resource: Resource, in store: String) throws -> String? {
        if resource.owner != nil, let known = stores[store], known[resource.id] == nil,
            reread.insert(store).inserted
        {
            stores[store] = nil
        }
        return try all(in: store, of: resource.id.namespace)[resource.id]
    }
}

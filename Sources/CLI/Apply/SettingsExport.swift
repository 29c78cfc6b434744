import Store

/// A cluster's settings, as the documents that `Manifest` reads. Keys are left out: they may hold secrets.
package struct SettingsExport {
    private var documents: [Tree] = []
    package private(set) var warnings: [String] = []

    /// Exports the whole cluster, or only one namespace.
    package init(of cluster: Cluster, namespace: String?) throws {
        if let namespace {
            let body: Tree = try cluster.get(ResourceID(.namespace, namespace).path)?.body ?? .null
            try add(Tree.Member(name: namespace, value: body), of: cluster)
            return
        }
        let name: String = Namespace.defaultName
        try add(Kind.access + Kind.local, in: Layout(name), header: Tree(.string(name)), of: cluster)
        for namespace in try cluster.list(.namespace) { try add(namespace, of: cluster) }
    }

    package var yaml: String {
        documents.map { $0.block.joined(separator: "\n") }.joined(separator: "\n---\n")
    }
    package var json: String { String(decoding: Tree(.list(documents)).json, as: UTF8.self) }

    private mutating func add(_ namespace: Tree.Member, of cluster: Cluster) throws {
        let settings: Tree = Kind.namespace.settings(in: namespace.value)
        let name: Tree.Member = Tree.Member(name: "name", value: Tree(.string(namespace.name)))
        let layout: Layout = Layout(namespace.name, settings: settings)
        let kinds: [Kind] = Kind.local.filter { $0 != .schedule || layout.sharding.count == 1 }
        try add(kinds, in: layout, header: Tree(.mapping([name] + settings.members)), of: cluster)
    }

    private mutating func add(_ kinds: [Kind], in layout: Layout, header: Tree, of cluster: Cluster) throws {
        var sections: [Tree.Member] = [Tree.Member(name: "namespace", value: header)]
        // Declared elsewhere, such a user would be a local one, and block the login of its name.
        var issuersUsers: Set<String> = []
        for kind in kinds {
            if kind == .topic, try !canListTopics(in: layout, of: cluster) { continue }
            var members: [Tree.Member] = []
            for item in try cluster.list(kind, from: kind == .quota ? layout.stores[0] : layout.name) {
                if kind == .user, item.value.isFromIssuer { issuersUsers.insert(item.name) }
                if kind == .user || kind == .limit, issuersUsers.contains(item.name) { continue }
                let id: ResourceID = ResourceID(kind, item.name)
                // The list of queues omits their settings.
                let body: Tree? =
                    kind == .queue
                    ? try cluster.get(id.path, from: layout.name, tolerating: [Status.notFound])?.body
                    : item.value
                guard let body else { continue }
                members.append(Tree.Member(name: item.name, value: kind.settings(in: body)))
            }
            if !members.isEmpty {
                sections.append(Tree.Member(name: kind.section, value: Tree(.mapping(members))))
            }
        }
        documents.append(Tree(.mapping(sections)))
    }

    /// Release 0.5.0 has no topics, and the roles that were written for it have no grants on them.
    private mutating func canListTopics(in layout: Layout, of cluster: Cluster) throws -> Bool {
        let status: Int = try cluster.status(of: Kind.topic.path, in: layout.name)
        if status == Status.forbidden {
            warnings.append("the topics of '\(layout.name)' are omitted: listing them needs read=topics")
        }
        return status != Status.forbidden && status != Status.notFound
    }
}

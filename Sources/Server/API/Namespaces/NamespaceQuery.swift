package import HTTP
import JSON
package import Primitives
package import Store

/// A request for one namespace, or for a page of them.
public struct NamespaceQuery: Sendable, Equatable {
    fileprivate enum Selection: Equatable {
        case one(String)
        case page(after: String?, limit: Int, PageLink)
    }

    fileprivate static let fingerprint: UInt64 = fnv1a("ns".utf8)

    fileprivate let selection: Selection

    init(name: String) { selection = .one(name) }

    init(pageOf request: RequestContext, _ api: HTTPAPI) throws(Problem) {
        selection = .page(
            after: try api.cursorName(request.parameters, in: Self.fingerprint),
            limit: try api.limit(request.parameters) ?? api.settings.limits.pageCount, PageLink(request.http))
    }

    /// Returns the shards of each selected namespace, and of the next one after a page.
    package func namespaces(in keyspace: Keyspace) -> [[Namespace]] {
        let owned: [String]? = keyspace.visibleNamespaces
        return switch selection {
        case .one(let name): isAllowed(with: owned) ? [keyspace.shards(of: name)] : []
        case .page(let cursor, let limit, _):
            // The catalogue's order separates "a.0" from "a.1" by "a.10", and puts "a-b" before both.
            Dictionary(grouping: keyspace.namespaces(), by: \.baseName).filter { $0.key > cursor ?? "" }
                .filter { owned?.contains($0.key) ?? true }
                .sorted { $0.key < $1.key }.prefix(limit + 1)
                .map { $0.value.sorted { ($0.name.utf8.count, $0.name) < ($1.name.utf8.count, $1.name) } }
        }
    }

    fileprivate func isAllowed(with visible: [String]?) -> Bool {
        guard let visible else { return true }
        guard case .one(let name) = selection else { return !visible.isEmpty }
        return visible.contains(Namespace.split(name).namespace)
    }

    func plan(_ request: RequestContext, _ api: HTTPAPI) throws(Problem) -> Plan {
        let freshness: ReadConsistency = try api.freshness(request.parameters)
        if try request.parameters.flag(.health) {
            guard request.parameters[.maxLag] == nil else {
                throw Problem(.badRequest, "max_lag can't be combined with health")
            }
            return .local(
                LocalPlan(
                    view: .namespaces(self), freshness: freshness, traits: request.traits,
                    target: request.target))
        }
        let query: ReadQuery = .response { api, keyspace, traits, context in
            api.render(
                self, namespaces(in: keyspace), statuses: [:], in: keyspace, traits: traits, context: context)
        }
        return .read(ReadPlan(target: .query(query), freshness: freshness, wait: nil, traits: request.traits))
    }
}

extension Keyspace {
    /// Nil if the reader may see all namespaces.
    fileprivate var visibleNamespaces: [String]? {
        !access.isEnabled || allowsReader(RequiredPermission(.read, .cluster)) ? nil : ownedNamespaces
    }
}

extension HTTPAPI {
    package func render(
        _ query: NamespaceQuery, _ namespaces: [[Namespace]], statuses: [ShardID: ShardStatus],
        in keyspace: Keyspace, traits: RequestTraits, context: ResponseContext
    ) -> HTTP.Response {
        guard query.isAllowed(with: keyspace.visibleNamespaces) else {
            let denial: AccessRejection = .denied(
                user: keyspace.reader?.user ?? "", .read, .cluster, name: [])
            return problem(Self.problem(denial), traits: traits, context: context)
        }
        let writer: NamespaceWriter = NamespaceWriter(statuses: statuses)
        switch query.selection {
        case .one(let name):
            // The settings must match the ETag, and may have changed while the health was collected.
            let shards: [Namespace] = keyspace.shards(of: name)
            guard !shards.isEmpty else {
                return problem(
                    Self.problem(NamespaceRejection.notFound(name)), traits: traits, context: context)
            }
            return json(revision: keyspace.revision, traits: traits, context: context) { json in
                json.beginObject()
                writer.write(shards, withGroups: true, to: &json)
                if shards[0].maxBytes > 0 {
                    let usage: [ShardID: Int] = keyspace.reportedUsage()
                    json.field("used_bytes", shards.compactMap { usage[$0.shardID] }.reduce(0, +))
                }
                json.endObject()
            }
            .tagged(as: Setting(.namespace, name), in: keyspace)
        case .page(_, let limit, let link):
            let last: String? = namespaces.count > limit ? namespaces[limit - 1][0].baseName : nil
            return page(last, NamespaceQuery.fingerprint, link, keyspace.revision, traits, context) { json in
                for shards in namespaces.prefix(limit) {
                    json.beginObject()
                    writer.write(shards, withGroups: !statuses.isEmpty, to: &json)
                    json.endObject()
                }
            }
        }
    }
}

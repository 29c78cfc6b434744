import API
import HTTP
import NodeSettings
import Primitives
import ReplicaRuntime
import Store

/// The name that a request has addressed, and the number of shards among which one was chosen for it.
struct ShardChoice {
    let name: String
    let shardCount: Int
}

/// A catalogue entry, with what each request would otherwise derive from it.
final class ShardTarget {
    let entry: Namespace
    let baseName: String
    let group: GroupID
    let address: ShardID?
    let isMoving: Bool
    /// Whether another node may serve the shard's commands.
    let takesCommands: Bool
    let pathPrefix: String

    init(_ entry: Namespace, localID: NodeID) {
        self.entry = entry
        baseName = entry.baseName
        group = entry.group
        address = entry.address
        isMoving = entry.residence.destination != nil
        takesCommands = entry.isCarried && entry.servesClients && entry.voters.contains { $0.node != localID }
        pathPrefix = "/ns/\(entry.name)"
    }
}

/// Finds the shard of a request for one key without building a name. It must be discarded when the catalogue
/// changes.
struct KeyRoutes {
    /// A namespace, or one shard that clients address.
    private final class Addressee {
        let choice: ShardChoice
        /// Nil if the namespace has no shards.
        let router: ShardRouter?
        /// All shards, or only the one that is addressed.
        let targets: [ShardTarget]

        init(_ name: String, _ targets: [ShardTarget], _ sharding: Sharding, api: HTTPAPI) {
            choice = ShardChoice(name: name, shardCount: sharding.count)
            router = sharding.count > 1 ? ShardRouter(name, sharding, api: api) : nil
            self.targets = targets
        }
    }

    /// Only names in the catalogue, as they appear in paths.
    private var byName: [ArraySlice<UInt8>: Addressee] = [:]

    /// Returns nil for a request that needs more than a key's hash. `request` has the path in the namespace.
    mutating func route(
        _ request: Request, in name: ArraySlice<UInt8>, of catalogue: [String: Namespace], localID: NodeID,
        api: HTTPAPI
    ) -> (choice: ShardChoice, target: ShardTarget)? {
        guard request.hasPathPrefix("/kv/"), request.method != .options,
            request.method == .put || request.body.isEmpty,
            let addressee = byName[name] ?? add(name, of: catalogue, localID: localID, api: api)
        else { return nil }
        guard let router = addressee.router else { return (addressee.choice, addressee.targets[0]) }
        guard case .shard(let index, _)? = router.quickRoute(request) else { return nil }
        return (addressee.choice, addressee.targets[addressee.targets.count == 1 ? 0 : index])
    }

    private mutating func add(
        _ bytes: ArraySlice<UInt8>, of catalogue: [String: Namespace], localID: NodeID, api: HTTPAPI
    ) -> Addressee? {
        let name: String = String(decoding: bytes, as: UTF8.self)
        guard name != Namespace.defaultName, let first = catalogue[name] ?? catalogue[name + ".0"] else {
            return nil
        }
        let sharding: Sharding = first.sharding
        let names: [String] =
            first.name == name ? [name] : (0..<sharding.count).map { sharding.name(ofShard: $0, in: name) }
        let targets: [ShardTarget] = names.compactMap {
            catalogue[$0].map { ShardTarget($0, localID: localID) }
        }
        guard targets.count == names.count else { return nil }
        let addressee: Addressee = Addressee(name, targets, sharding, api: api)
        // A copy, or the key would retain the request's path.
        byName[ArraySlice(Array(bytes))] = addressee
        return addressee
    }
}

extension NamespaceHost {
    /// Returns the first shard of the namespace that `name` is, or was, a part of.
    func firstShard(beside name: String) -> Namespace? {
        let base: String = Namespace.split(name).namespace
        return catalogue[base] ?? catalogue[base + ".0"]
    }

    /// Whether a shard's namespace has got more shards since it had this many.
    func isDivided(_ name: String, from shardCount: Int) -> Bool {
        firstShard(beside: name).map { $0.isCarried && $0.sharding.count > shardCount } ?? false
    }
}

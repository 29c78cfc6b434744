import HTTP
import JSON
import Primitives
import Store

/// Describes the cluster and the caller's agent.
struct StatusEndpoints {
    /// The Consul release whose behaviour is implemented.
    private static let version = "1.7.3"

    let members: [ConsulMember]
    let datacenter: String

    var leader: Response { .json { $0.string(members.first(where: \.isLeader)?.authority ?? "") } }
    var peers: Response { .json { $0.strings(of: members.filter(\.isVoter).map(\.authority)) } }
    var datacenters: Response { .json { $0.strings(of: [datacenter]) } }

    func agent(at address: String) -> Response {
        .json { json in
            json.beginObject()
            json.object("Config") { json in
                json.field("Datacenter", datacenter)
                json.field("NodeName", address)
                json.field("NodeID", CatalogNode.id(ofNode: address))
                json.field("Revision", "parley-\(parleyVersion)")
                json.field("Server", false)
                json.field("Version", Self.version)
            }
            json.object("Member") { json in
                json.field("Name", address)
                json.field("Addr", address)
                json.pairs("Tags", [NamedValue("dc", datacenter), NamedValue("role", "node")])
                json.field("Status", 1)
            }
            for name in ["DebugConfig", "Stats", "Meta"] { json.pairs(name, []) }
            json.endObject()
        }
    }
}

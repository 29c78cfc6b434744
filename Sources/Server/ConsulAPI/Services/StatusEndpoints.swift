import HTTP
import JSON
import Primitives
import Store

/// Describes the cluster and the caller's agent.
struct StatusEndpoints {
    /// Nomad needs 1.8, and clients expect status 404 for unknown IDs only after 1.11.
    private static let version = "1.12.0"
    private static let disabledPort: Int = -1
    private static let aliveStatus: Int = 1
    private static let failedStatus: Int = 4

    let members: [ConsulMember]
    let datacenter: String

    private var leaderAddress: String { members.first(where: \.isLeader)?.authority ?? "" }

    var root: Response {
        Response(
            status: 200, contentType: "text/plain",
            body: Array("this port serves Consul's HTTP API, below /v1/".utf8))
    }
    var leader: Response { .json { $0.string(leaderAddress) } }
    var peers: Response { .json { $0.strings(of: members.filter(\.isVoter).map(\.authority)) } }
    var datacenters: Response { .json { $0.strings(of: [datacenter]) } }

    func agent(of host: CallerHost) -> Response {
        .json { json in
            json.beginObject()
            json.object("Config") { json in
                json.field("Datacenter", datacenter)
                json.field("NodeName", host.name)
                json.field("NodeID", CatalogNode.id(ofNode: host.name))
                json.field("Revision", "parley-\(parleyVersion)")
                json.field("Server", false)
                json.field("Version", Self.version)
            }
            let server: ConsulMember? = members.first { $0.name == host.name }
            json.object("Member") { writeAgent(host.name, at: host.address, server: server, to: &$0) }
            json.object("DebugConfig") { json in
                json.field("ConnectEnabled", false)
                json.field("GRPCPort", Self.disabledPort)
            }
            json.object("Stats") { $0.pairs("consul", [NamedValue("leader_addr", leaderAddress)]) }
            for name in ["Meta", "Coord", "xDS"] { json.pairs(name, []) }
            json.endObject()
        }
    }

    /// Lists the cluster's members and the caller's host.
    func agents(seenBy host: CallerHost, isWAN: Bool) -> Response {
        var agents: [(name: String, member: ConsulMember?)] = members.map {
            (isWAN ? "\($0.name).\(datacenter)" : $0.name, $0)
        }
        if !isWAN, !members.contains(where: { $0.name == host.name }) { agents.append((host.name, nil)) }
        return .json {
            $0.objects(of: agents) {
                writeAgent($1.name, at: $1.member?.host ?? host.address, server: $1.member, to: &$0)
            }
        }
    }

    private func writeAgent(
        _ name: String, at address: String, server: ConsulMember?, to json: inout JSONWriter
    ) {
        json.field("Name", name)
        json.field("Addr", address)
        if let server { json.field("Port", Int(server.port)) }
        let role: NamedValue = NamedValue("role", server == nil ? "node" : "consul")
        json.pairs(
            "Tags", [NamedValue("dc", datacenter), role, NamedValue("build", "\(Self.version):parley")])
        json.field("Status", server?.isAlive == false ? Self.failedStatus : Self.aliveStatus)
    }
}

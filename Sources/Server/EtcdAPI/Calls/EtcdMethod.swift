/// A method of the etcd API.
package enum EtcdMethod: String, CaseIterable, Sendable {
    case range = "Range", put = "Put", deleteRange = "DeleteRange", txn = "Txn", compact = "Compact"
    case watch = "Watch"
    case leaseGrant = "LeaseGrant", leaseRevoke = "LeaseRevoke", leaseKeepAlive = "LeaseKeepAlive"
    case leaseTimeToLive = "LeaseTimeToLive", leaseLeases = "LeaseLeases"
    case memberAdd = "MemberAdd", memberRemove = "MemberRemove", memberUpdate = "MemberUpdate"
    case memberList = "MemberList", memberPromote = "MemberPromote"
    case alarm = "Alarm", status = "Status", defragment = "Defragment", hash = "Hash", hashKV = "HashKV"
    case snapshot = "Snapshot", moveLeader = "MoveLeader", downgrade = "Downgrade"
    case authEnable = "AuthEnable", authDisable = "AuthDisable", authStatus = "AuthStatus"
    case authenticate = "Authenticate", userAdd = "UserAdd", userGet = "UserGet", userList = "UserList"
    case userDelete = "UserDelete", userChangePassword = "UserChangePassword"
    case userGrantRole = "UserGrantRole", userRevokeRole = "UserRevokeRole"
    case roleAdd = "RoleAdd", roleGet = "RoleGet", roleList = "RoleList", roleDelete = "RoleDelete"
    case roleGrantPermission = "RoleGrantPermission", roleRevokePermission = "RoleRevokePermission"
    case lock = "Lock", unlock = "Unlock"
    case campaign = "Campaign", proclaim = "Proclaim", leader = "Leader", observe = "Observe", resign =
        "Resign"
    case healthCheck = "Check", healthWatch = "HealthWatch"
    case importKeys = "Import", identity = "Identity"

    /// The raw value is the service's name in gRPC.
    package enum Service: String, Sendable {
        case kv = "etcdserverpb.KV", watch = "etcdserverpb.Watch", lease = "etcdserverpb.Lease"
        case cluster = "etcdserverpb.Cluster", maintenance = "etcdserverpb.Maintenance"
        case auth = "etcdserverpb.Auth", lock = "v3lockpb.Lock", election = "v3electionpb.Election"
        case health = "grpc.health.v1.Health", migration = "parley.Migration"
    }

    /// The name within its gRPC service.
    package var name: String { self == .healthWatch ? "Watch" : rawValue }

    /// The service, and the gateway's path below `/v3`.
    package var route: (service: Service, path: String) {
        switch self {
        case .range: (.kv, "/kv/range")
        case .put: (.kv, "/kv/put")
        case .deleteRange: (.kv, "/kv/deleterange")
        case .txn: (.kv, "/kv/txn")
        case .compact: (.kv, "/kv/compaction")
        case .watch: (.watch, "/watch")
        case .leaseGrant: (.lease, "/lease/grant")
        case .leaseRevoke: (.lease, "/lease/revoke")
        case .leaseKeepAlive: (.lease, "/lease/keepalive")
        case .leaseTimeToLive: (.lease, "/lease/timetolive")
        case .leaseLeases: (.lease, "/lease/leases")
        case .memberAdd: (.cluster, "/cluster/member/add")
        case .memberRemove: (.cluster, "/cluster/member/remove")
        case .memberUpdate: (.cluster, "/cluster/member/update")
        case .memberList: (.cluster, "/cluster/member/list")
        case .memberPromote: (.cluster, "/cluster/member/promote")
        case .alarm: (.maintenance, "/maintenance/alarm")
        case .status: (.maintenance, "/maintenance/status")
        case .defragment: (.maintenance, "/maintenance/defragment")
        case .hash: (.maintenance, "/maintenance/hash")
        case .hashKV: (.maintenance, "/maintenance/hashkv")
        case .snapshot: (.maintenance, "/maintenance/snapshot")
        case .moveLeader: (.maintenance, "/maintenance/transfer-leadership")
        case .downgrade: (.maintenance, "/maintenance/downgrade")
        case .authEnable: (.auth, "/auth/enable")
        case .authDisable: (.auth, "/auth/disable")
        case .authStatus: (.auth, "/auth/status")
        case .authenticate: (.auth, "/auth/authenticate")
        case .userAdd: (.auth, "/auth/user/add")
        case .userGet: (.auth, "/auth/user/get")
        case .userList: (.auth, "/auth/user/list")
        case .userDelete: (.auth, "/auth/user/delete")
        case .userChangePassword: (.auth, "/auth/user/changepw")
        case .userGrantRole: (.auth, "/auth/user/grant")
        case .userRevokeRole: (.auth, "/auth/user/revoke")
        case .roleAdd: (.auth, "/auth/role/add")
        case .roleGet: (.auth, "/auth/role/get")
        case .roleList: (.auth, "/auth/role/list")
        case .roleDelete: (.auth, "/auth/role/delete")
        case .roleGrantPermission: (.auth, "/auth/role/grant")
        case .roleRevokePermission: (.auth, "/auth/role/revoke")
        case .lock: (.lock, "/lock/lock")
        case .unlock: (.lock, "/lock/unlock")
        case .campaign: (.election, "/election/campaign")
        case .proclaim: (.election, "/election/proclaim")
        case .leader: (.election, "/election/leader")
        case .observe: (.election, "/election/observe")
        case .resign: (.election, "/election/resign")
        case .healthCheck, .healthWatch: (.health, "")
        case .importKeys: (.migration, "/parley/import")
        case .identity: (.migration, "/parley/identity")
        }
    }

    package var streamsRequests: Bool { self == .watch || self == .leaseKeepAlive }
    package var streamsResponses: Bool {
        streamsRequests || self == .snapshot || self == .observe || self == .healthWatch
    }
    /// Whether the call depends on the replica for long.
    package var isLongLived: Bool {
        streamsResponses && self != .healthWatch || self == .lock || self == .campaign
    }

    /// Whether the method needs no credentials. Clients call these to find a node before they log in.
    package var isPublic: Bool {
        self == .memberList || self == .status || self == .healthCheck || self == .healthWatch
            || self == .authenticate
    }

    /// In the order of `allCases`. The frequent methods come first, so searching is cheaper than hashing.
    private static let grpcPaths: [[UInt8]] = allCases.map {
        Array("/\($0.route.service.rawValue)/\($0.name)".utf8)
    }
    private static let gatewayPaths: [[UInt8]] = allCases.map { Array("/v3\($0.route.path)".utf8) }

    package var gatewayPath: [UInt8] {
        Self.allCases.firstIndex(of: self).map { Self.gatewayPaths[$0] } ?? []
    }

    private static let byGatewayPath: [[UInt8]: EtcdMethod] = {
        var routes = allCases.filter { $0.route.service != .health }.map { ($0.route.path, $0) }
        routes += [EtcdMethod.leaseRevoke, .leaseTimeToLive, .leaseLeases].map { ("/kv" + $0.route.path, $0) }
        return Dictionary(
            uniqueKeysWithValues: ["/v3", "/v3beta", "/v3alpha"].flatMap { prefix in
                routes.map { (Array((prefix + $0.0).utf8), $0.1) }
            })
    }()

    package static func at(grpcPath path: [UInt8]) -> EtcdMethod? {
        grpcPaths.firstIndex(of: path).map { allCases[$0] }
    }
    package static func at(gatewayPath path: [UInt8]) -> EtcdMethod? { byGatewayPath[path] }
}

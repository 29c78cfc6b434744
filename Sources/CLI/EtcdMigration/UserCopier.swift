import CLISupport
import JSON
import ParleyClient
import Primitives

/// Copies roles and users. Those that the target already has are not changed, so no user gains a permission.
struct UserCopier {
    private static let rootRole = "root"

    private let source: GatewayClient, target: GatewayClient
    /// The roles and users that are equal in both clusters.
    private(set) var roles: Set<String> = [], users: Set<String> = []
    private(set) var omissions: [String] = []

    init(from source: GatewayClient, to target: GatewayClient) {
        (self.source, self.target) = (source, target)
    }

    /// Copies what is new, and checks the rest.
    mutating func run() throws {
        omissions = []
        _ = try attempt("users and roles") { try $0.copyAll() }
    }

    private mutating func copyAll() throws {
        let roleNames = try source.call("/auth/role/list").strings("roles")
        let userNames = try source.call("/auth/user/list").strings("users")
        let deleted =
            roles.subtracting(roleNames).map { "role \($0)" }
            + users.subtracting(userNames).map { "user \($0)" }
        omissions += deleted.sorted().map {
            "the \($0) was deleted during the copy: delete it in \(target.name) too"
        }
        (roles, users) = ([], [])
        guard !roleNames.isEmpty || !userNames.isEmpty else { return }
        let existingRoles = Set(try target.call("/auth/role/list").strings("roles"))
        let existingUsers = Set(try target.call("/auth/user/list").strings("users"))
        for name in roleNames {
            let isCopied = try attempt("the role \(name)") {
                try $0.copyRole(name, exists: existingRoles.contains(name))
            }
            if isCopied { roles.insert(name) }
        }
        for name in userNames {
            let isCopied = try attempt("the user \(name)") {
                try $0.copyUser(name, exists: existingUsers.contains(name))
            }
            if isCopied { users.insert(name) }
        }
    }

    /// Records a refusal as an omission, and returns whether there was none.
    private mutating func attempt(_ subject: String, _ body: (inout Self) throws -> Void) throws -> Bool {
        do {
            try body(&self)
            return true
        } catch let error as GatewayError where !error.isTransient {
            omissions.append(
                Terminal.printable(Array("cannot copy \(subject): \(error.cluster): \(error.message)".utf8)))
            return false
        }
    }

    private func copyRole(_ name: String, exists: Bool) throws {
        let wanted = try permissions(of: name, in: source)
        if !exists {
            try create("/auth/role/add", ["name": .string(name)])
            for (range, type) in wanted {
                let permission = JSONValue.message([
                    "permType": .string(type), "key": .string(range[0]), "range_end": .string(range[1]),
                ])
                try target.call("/auth/role/grant", ["name": .string(name), "perm": permission])
            }
        } else if try permissions(of: name, in: target) != wanted {
            throw target.failure(.failedPrecondition, "it exists with other permissions")
        }
    }

    /// Returns a role's permission types by `key` and `range_end`. Those of the root role are implied.
    private func permissions(of role: String, in cluster: GatewayClient) throws -> [[String]: String] {
        guard role != Self.rootRole else { return [:] }
        let response = try cluster.call("/auth/role/get", ["role": .string(role)])
        guard response["parley_has_denials"] == nil else {
            throw cluster.failure(.unimplemented, "it has denials, which etcd does not support")
        }
        guard cluster === source || response["parley_has_other_grants"] == nil else {
            throw cluster.failure(.failedPrecondition, "it exists with other permissions")
        }
        let entries = (response.items("perm") ?? []).map {
            ([$0.text("key") ?? "AA==", $0.text("range_end") ?? ""], $0.text("permType") ?? "READ")
        }
        return Dictionary(entries) { $0 == $1 ? $0 : "READWRITE" }
    }

    private func copyUser(_ name: String, exists: Bool) throws {
        let wanted = try roles(of: name, in: source)
        if let missing = wanted.subtracting(roles).subtracting([Self.rootRole]).min() {
            throw target.failure(.failedPrecondition, "its role \(missing) was not copied")
        }
        if !exists {
            // Passwords can't be read, and in etcd a user without one can never get one.
            let password = (0..<3).map { _ in hexadecimal(.random(in: .min ... .max), digits: 16) }.joined()
            try create("/auth/user/add", ["name": .string(name), "password": .string(password)])
            for role in wanted {
                try target.call("/auth/user/grant", ["user": .string(name), "role": .string(role)])
            }
        } else if try roles(of: name, in: target) != wanted {
            throw target.failure(.failedPrecondition, "it exists with other roles")
        }
    }

    private func roles(of user: String, in cluster: GatewayClient) throws -> Set<String> {
        Set(try cluster.call("/auth/user/get", ["name": .string(user)]).strings("roles"))
    }

    private func create(_ path: String, _ fields: KeyValuePairs<String, JSONValue>) throws {
        do {
            try target.call(path, fields)
        } catch let error as GatewayError where error.message.hasSuffix("already exists") {
            // An earlier attempt has succeeded, but its response was lost.
        }
    }
}

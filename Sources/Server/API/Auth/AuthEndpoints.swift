// Routes for users, roles and tokens.

import Admission
import HTTP
import JSON
import Primitives
package import Store

extension RouteEntry {
    static let access: [RouteEntry] = [
        authentication, users, people, roles, tokens, rateLimits, quotas, identities,
    ].flatMap(\.self).scope(.cluster)

    private static let authentication: [RouteEntry] = [
        read("getAuth", "/auth", .authenticated) { _, _ throws(Problem) in
            .lookup { keyspace, _ in
                .json { json in
                    json.field("enabled", keyspace.access.isEnabled)
                    json.field("has_administrator", keyspace.access.isBootstrapped)
                }
            }
        },
        RouteEntry(
            "switchAuth", .put, "/auth", .of(SetAccessEnabled.self), [.enabled] + Parameter.routing
        ) { api, request throws(Problem) in
            guard request.parameters[.enabled] != nil else {
                throw request.parameters.missing(.enabled, "true or false")
            }
            let isEnabled = try request.parameters.flag(.enabled)
            let warning: String? =
                isEnabled && api.settings.hasUnpublishedDNS
                ? "DNS now shows no service: restart the nodes with --dns-publish" : nil
            return .write(
                try plan(
                    SetAccessEnabled { $0.isEnabled = isEnabled }, .put, request, api, allowsHold: false
                ) {
                    _ in
                    .warning(warning, .json { $0.field("enabled", isEnabled) })
                })
        }
        .errors(.noAdministrator),
        secret(
            "bootstrap", .post, "/auth/bootstrap", .anonymous, BootstrapAccess.self, createsToken: true,
            render: { token($0.output, $1) }
        ) { api, request throws(Problem) in
            let body = try AuthRequestBody(request, api, ["user", "password"])
            let user = try body.userName() ?? "root"
            return (
                try body.password().map { .plain($0) },
                { secrets in
                    BootstrapAccess {
                        ($0.user, $0.password) = (user, secrets.password)
                        $0.token = newToken(secrets, name: "bootstrap")
                    }
                }
            )
        }
        .readingBody()
        .errors(.badJSON, .invalid, .alreadyExists),
        secret(
            "login", .post, "/auth/login", .authenticated, CreateToken.self, createsToken: true,
            render: { token($0.output, $1) }
        ) { api, request throws(Problem) in
            let body = try AuthRequestBody(request, api, ["user", "password", "ttl"])
            let ttl = try body.ttl(maxHours: 30 * 24) ?? 12 * 3_600_000
            let user: String = try body.text("user") ?? ""
            // Authentication reads it, but does not report a wrong type.
            _ = try body.text("password")
            return (
                nil,
                { secrets throws(Problem) in
                    guard user.isEmpty || user == secrets.caller?.user ?? user else {
                        throw Problem.invalid("password", "is needed to log in as another user")
                    }
                    return CreateToken {
                        $0.user = secrets.caller?.user ?? ""
                        $0.token = newToken(secrets, name: "login")
                        ($0.token.timeToLive, $0.token.isLogin) = (ttl, true)
                    }
                }
            )
        }
        .carrying(.password)
        .readingBody()
        .errors(.badJSON, .invalid, .noAdministrator),
        secret(
            "logout", .post, "/auth/logout", .authenticated, RevokeToken.self, createsToken: false,
            render: { _, _ in .raw(HTTP.Response(status: 204)) }
        ) { _, _ throws(Problem) in
            (nil, { secrets in RevokeToken { $0.id = secrets.caller?.token ?? "" } })
        }
        .errors(.tokenNotFound, .noAdministrator, .lastAdministrator),
        read("whoAmI", "/auth/whoami", .authenticated) { _, _ throws(Problem) in
            .lookup { keyspace, _ in .json { write(reader: keyspace, to: &$0) } }
        }
        .sharded(.any)
        .scope(.namespace),
        read("checkRight", "/auth/check", .authenticated, [.action, .resource]) {
            _, request throws(Problem) in
            let actions = Permission.allowedValues.joined(separator: ", ")
            guard let action = try request.parameters.text(.action) else {
                throw request.parameters.missing(.action, "one of \(actions)")
            }
            guard let permission = Permission(.text(action)) else {
                throw request.parameters.invalid(.action, Array(action.utf8), "must be one of \(actions)")
            }
            guard let resource = try request.parameters.text(.resource) else {
                throw request.parameters.missing(.resource, "for example kv:app/db")
            }
            guard let required = RequiredPermission(permission, resource: resource) else {
                throw request.parameters.invalid(
                    .resource, Array(resource.utf8),
                    "must look like \(AuthRequestBody.resourceExamples), without a namespace")
            }
            return .lookup { keyspace, _ in .json { $0.field("allowed", keyspace.allowsReader(required)) }
            }
        }
        .sharded(.any)
        .scope(.namespace),
        audit,
        owners,
        accessTransaction,
    ]
    .setting(.authentication, at: "/auth", nameField: nil, statusFields: ["has_administrator"])

    private static let maxTokenHours: Int64 = 87_600

    // MARK: Users

    private struct ShownUser {
        let user: AccessUser
        let maxTokenLifetime: Int64?
        /// Nil for a local user.
        let bound: BoundUser?
        let suspendedAt: WallTime?

        init(_ user: AccessUser, in keyspace: Keyspace) {
            self.user = user
            maxTokenLifetime = keyspace.access.maxTokenLifetime(of: user.name)
            bound = keyspace.boundUser(user.name)
            suspendedAt = keyspace.access.suspensions[user.name]
        }
    }

    private static let users: [RouteEntry] = [
        list(
            "listUsers", "/auth/users", .read(.auth), named: \ShownUser.user.name,
            write: { write($0, to: &$1) }
        ) { keyspace, cursor, limit in
            let state: Keyspace = copy keyspace
            return keyspace.users(after: cursor, limit: limit).map { ShownUser($0, in: state) }
        },
        read("getUser", "/auth/users/{user}", .read(.auth)) { api, request throws(Problem) in
            let name = try api.resourceName("user", request)
            return .lookup { keyspace, _ in
                guard let user = keyspace.access.users[name] else {
                    return .rejected(.access(.userNotFound(name)))
                }
                return .json { write(ShownUser(user, in: keyspace), to: &$0) }
            }
        }
        .errors(.userNotFound),
        secret(
            "putUser", .put, "/auth/users/{user}", .authenticated, PutUser.self, createsToken: false,
            render: { reply, _ in
                .json(reply.output.isNew ? 201 : 200) { $0.field("name", reply.output.name) }
            }
        ) { api, request throws(Problem) in
            let name = try api.resourceName("user", request)
            guard Access.isValidUserName(name) else {
                throw Problem(.badRequest, "a user name \(Access.userNameRule)")
            }
            let body = try AuthRequestBody(
                request, api, ["password", "password_hash", "roles", "max_token_ttl"])
            let noLimit: [JSONValue?] = [.integer(0), .string("0"), .string("0s")]
            let lifetime: Int64? =
                noLimit.contains(body.json["max_token_ttl"])
                ? 0 : try body.ttl("max_token_ttl", maxHours: maxTokenHours)
            let roles = try body.names("roles")
            let hash = try body.hash(maxMemory: api.settings.limits.passwordHashBytes)
            let removesPassword = body.json["password"] == .bool(false)
            let password = removesPassword ? nil : try body.password()
            guard password == nil && !removesPassword || hash == nil else {
                throw Problem.invalid("password_hash", "and password are mutually exclusive")
            }
            return (
                password.map { .plain($0) } ?? hash.map { .hashed($0) },
                { secrets in
                    PutUser {
                        $0.user = name
                        $0.password = secrets.password ?? hash.map { Redacted(Array($0.text.utf8)) }
                        ($0.roles, $0.removesPassword) = (roles, removesPassword)
                        $0.maxTokenLifetime = lifetime
                    }
                }
            )
        }
        .readingBody()
        .errors(.badJSON, .invalid, .roleNotFound, .noAdministrator, .lastAdministrator),
        write("deleteUser", .delete, "/auth/users/{user}", DeleteUser.self, isFenced: false) {
            reply in .json { $0.field("deleted", reply.output.name) }
        }
        .errors(.userNotFound, .noAdministrator, .lastAdministrator),
    ]
    .setting(
        .user, at: "/auth/users/{user}",
        statusFields: ["issuer", "subject", "suspended_at", "has_password", "created_at"])

    private static func write(_ shown: ShownUser, to json: inout JSONWriter) {
        let user: AccessUser = shown.user
        json.field("name", user.name)
        json.names("roles", user.roles)
        if let bound = shown.bound {
            json.field("issuer", bound.issuer)
            json.field("subject", bound.subject)
        }
        if let time = shown.suspendedAt { json.field("suspended_at", time.rfc3339) }
        json.field("has_password", user.password != nil)
        json.field("max_token_ttl", shown.maxTokenLifetime.map(exactDuration))
        json.field("created_at", user.createdAt.rfc3339)
    }

    private static func write(reader keyspace: Keyspace, to json: inout JSONWriter) {
        json.field("enabled", keyspace.access.isEnabled)
        let user: AccessUser? = keyspace.caller?.user
        json.field("user", user?.name)
        guard let user else { return }
        json.names("roles", user.roles)
        let owned: [String] = keyspace.ownedNamespaces
        if !owned.isEmpty { json.names("namespaces", owned) }
        guard let token = keyspace.caller?.token else { return }
        json.name("token")
        json.beginObject()
        write(token, to: &json)
        json.endObject()
    }

    // MARK: Roles

    private static let roles: [RouteEntry] = [
        list("listRoles", "/auth/roles", .read(.auth), named: \.name, write: { write($0, to: &$1) }) {
            $0.roles(after: $1, limit: $2)
        },
        read("getRole", "/auth/roles/{role}", .read(.auth)) { api, request throws(Problem) in
            let name = try api.resourceName("role", request)
            return .lookup { keyspace, _ in
                guard let role = keyspace.access.role(name) else {
                    return .rejected(.access(.roleNotFound(name)))
                }
                return .json { write(role, to: &$0) }
            }
        }
        .errors(.roleNotFound),
        write(
            "putRole", .put, "/auth/roles/{role}", .of(PutRole.self),
            render: { (reply: Reply<PutRole>) in
                .json(reply.output.isNew ? 201 : 200) { json in
                    json.field("name", reply.output.name)
                    write(reply.action.grants, to: &json)
                }
            }
        ) { api, request throws(Problem) in
            let name = try api.resourceName("role", request)
            guard Access.isValidName(name) else {
                throw Problem(.badRequest, "a role name \(AuthRequestBody.nameRule)")
            }
            let grants = try AuthRequestBody(request, api, ["grants"]).grants()
            return PutRole { ($0.role, $0.grants) = (name, grants) }
        }
        .readingBody()
        .errors(.badJSON, .invalid, .roleInUse, .noAdministrator, .lastAdministrator),
        write("deleteRole", .delete, "/auth/roles/{role}", DeleteRole.self, isFenced: false) {
            reply in .json { $0.field("deleted", reply.output.name) }
        }
        .errors(.roleNotFound, .roleInUse, .noAdministrator),
    ]
    .setting(.role, at: "/auth/roles/{role}")

    private static func write(_ role: AccessRole, to json: inout JSONWriter) {
        json.field("name", role.name)
        write(role.grants, to: &json)
    }

    static func write(_ grants: [Grant], to json: inout JSONWriter) {
        json.name("grants")
        json.beginArray()
        for grant in grants {
            json.beginObject()
            json.field("resource", grant.resource)
            json.names("actions", grant.permissions.all.map(\.word))
            if grant.isDenial { json.field("deny", true) }
            json.endObject()
        }
        json.endArray()
    }

    // MARK: Tokens

    private static let tokens: [RouteEntry] = [
        list("listTokens", "/auth/tokens", .authenticated, named: \.id, write: { write($0, to: &$1) }) {
            $0.tokens(after: $1, limit: $2)
        },
        secret(
            "makeToken", .post, "/auth/tokens", .authenticated, CreateToken.self, createsToken: true,
            render: { token($0.output, $1) }
        ) { api, request throws(Problem) in
            let body = try AuthRequestBody(request, api, ["name", "user", "roles", "ttl", "prefix"])
            let (user, roles) = (try body.text("user"), try body.names("roles"))
            guard user?.isComposed != false else { throw Problem.invalid("user", Access.userNameRule) }
            let (name, ttl, scope) = (
                try body.text("name"), try body.ttl(maxHours: maxTokenHours), try body.scope()
            )
            if let name, name.utf8.count > Store.Limits.nameBytes {
                throw Problem.invalid("name", "must be at most \(Store.Limits.nameBytes) bytes")
            }
            return (
                nil,
                { secrets in
                    CreateToken {
                        $0.user = user ?? secrets.caller?.user ?? ""
                        $0.token = newToken(secrets, name: name ?? "")
                        ($0.token.timeToLive, $0.token.roles, $0.token.scope) = (ttl, roles, scope)
                    }
                }
            )
        }
        .readingBody()
        .errors(.badJSON, .invalid, .userNotFound, .roleNotFound, .noAdministrator),
        read("getToken", "/auth/tokens/{id}", .authenticated) { api, request throws(Problem) in
            let id = try api.resourceName("token", request)
            return .lookup { keyspace, _ in
                guard let token = keyspace.token(id) else { return .rejected(.access(.tokenNotFound(id))) }
                return .json { write(token, to: &$0) }
            }
        }
        .audited(as: .token)
        .errors(.tokenNotFound),
        write(
            "deleteToken", .delete, "/auth/tokens/{id}", .authenticated,
            render: { (reply: Reply<RevokeToken>) in .json { $0.field("deleted", reply.output.name) } },
            { api, request throws(Problem) in
                let id = try api.resourceName("token", request)
                // The ID is written to the Raft log, where a pasted secret must not end up.
                return RevokeToken { $0.id = containsTokenSecret(id.utf8) ? "" : id }
            }
        )
        .audited(as: .token)
        .errors(.tokenNotFound, .noAdministrator, .lastAdministrator),
    ]

    private static func write(_ token: AccessToken, to json: inout JSONWriter) {
        json.field("id", token.id)
        json.field("user", token.user)
        json.field("name", token.name)
        if let roles = token.roles { json.names("roles", roles) }
        if let scope = token.scope { json.field("prefix", scope.resource) }
        json.field("created_at", token.createdAt.rfc3339)
        json.field("expires_at", token.expiresAt?.rfc3339)
        json.field("last_used_at", token.lastUsedAt?.rfc3339)
        guard let identity = token.identity else { return }
        json.field("binding", identity.binding)
        json.field("subject", identity.subject)
    }

    static func newToken(_ secrets: SecretPlan.Secrets, name: String) -> NewToken {
        NewToken {
            ($0.id, $0.name) = (secrets.token?.id ?? "", name)
            $0.digest = secrets.token?.digest ?? Redacted([])
        }
    }

    /// Renders a new token. No other response contains a token's secret.
    static func token(_ change: AccessChange, _ secrets: SecretPlan.Secrets, timeToLive: Int64? = nil)
        -> ResponseBody
    {
        .json(201) { json in
            json.field("token", secrets.token.map { TokenFormat.text(id: $0.id, secret: $0.secret) })
            json.field("id", change.name)
            json.field("user", change.user)
            json.field("expires_at", change.expiresAt?.rfc3339)
            if let timeToLive { json.field("ttl_ms", timeToLive) }
        }
    }
}

extension JSONWriter {
    fileprivate mutating func names(_ name: String, _ names: [String]) {
        self.name(name)
        beginArray()
        for name in names { string(name) }
        endArray()
    }
}

extension HTTPAPI {
    /// Converts an authorization failure, or a rejected change to users, roles or tokens, to an HTTP error
    /// (`Problem`).
    package static func problem(_ rejection: AccessRejection) -> Problem {
        switch rejection {
        case .denied(let user, let permission, let kind, let name):
            var shown = name.isEmpty ? kind.word : "\(kind.word):\(readable(name))"
            if kind == .cluster, !name.isEmpty { shown = "\(readable(name))/\(kind.word)" }
            return Problem(.permissionDenied, "'\(user)' has no permission to \(permission.word) \(shown)")
                .with("action", .text(permission.word)).with("resource", .text(shown))
        case .unknownPrincipal:
            return Problem(
                .unauthenticated, "the user was suspended or deleted, or the login has expired or was revoked"
            )
        case .passwordNotAllowed:
            return Problem(
                .permissionDenied,
                "a password never expires: a user with max_token_ttl cannot set its own, and a login "
                    + "through an issuer cannot set any")
        case .alreadyBootstrapped: return Problem(.alreadyExists, "an administrator already exists")
        case .identity(let reason, let name): return Problem(reason, name: name)
        case .notBootstrapped: return Problem(.noAdministrator)
        case .userNotFound(let name): return Problem(.userNotFound, "there is no user '\(name)'")
        case .roleNotFound(let name): return Problem(.roleNotFound, "there is no role '\(name)'")
        case .tokenNotFound(let id):
            // Only an id is echoed, because any other text may be a pasted secret.
            let isID = id.utf8.count == 16 && id.allSatisfy(\.isHexDigit)
            let reason =
                isID
                ? "there is no token with the id '\(id)'"
                : "expected a token id (16 hexadecimal digits), not a token's name or secret"
            return Problem(.tokenNotFound, "\(reason); parley token list (GET /auth/tokens) shows the ids")
        case .roleInUse(let role, let user):
            return Problem(.roleInUse, "the role '\(role)' is still assigned to the user '\(user)'").with(
                "user", .text(user))
        case .roleInBinding(let role, let binding):
            return Problem(.roleInUse, "the binding '\(binding)' still gives the role '\(role)' to a group")
        case .builtInRole: return Problem(.roleInUse, "the built-in role 'admin' cannot be changed")
        case .lastAdministrator: return Problem(.lastAdministrator)
        case .tooMany(let maximum):
            return Problem(
                .quotaExceeded,
                """
                the limit of \(maximum) has been reached for this kind of item (users, roles, grants or \
                tokens)
                """
            )
        case .unsupportedByCluster: return Problem(.upgradeUnfinished)
        case .overQuotaShare(let prefix, let maximum):
            return Problem(
                .quotaExceeded,
                """
                the write would exceed its shard's share of the quota of '\(readable(prefix.utf8))', which \
                has room for it: retry in a second
                """
            )
            .with("prefix", .text(prefix)).with("max_bytes", .number(UInt64(maximum)))
        case .overQuota(let prefix, let maximum, let used):
            return Problem(
                .quotaExceeded,
                """
                the prefix '\(readable(prefix.utf8))' has a quota of \(maximum) bytes of keys and values, \
                and uses \(used) bytes
                """
            )
            .with("prefix", .text(prefix)).with("max_bytes", .number(UInt64(maximum)))
            .with("bytes", .number(UInt64(max(0, used))))
        }
    }
}

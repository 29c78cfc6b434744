package import Primitives
import Security
package import Store

/// One field of an audit record's `access` object, which says what was granted to whom.
package enum AuditedAccess: Sendable {
    case text(String, String)
    case list(String, [String])
    case grants([Grant])
    /// Nil if the token never expires.
    case expiry(WallTime?)
    /// In milliseconds; zero for no limit.
    case maxTokenLifetime(Int64)
    /// The fields of each write of a transaction.
    case writes([[AuditedAccess]])

    var byteCount: Int {
        switch self {
        case .text(_, let text): text.utf8.count
        case .list(_, let texts): texts.reduce(0) { $0 + $1.utf8.count }
        case .grants(let grants): grants.reduce(0) { $0 + $1.name.count + MemoryLayout<Grant>.stride }
        case .writes(let writes): writes.joined().reduce(0) { $0 + $1.byteCount }
        case .expiry, .maxTokenLifetime: 0
        }
    }

    /// Describes what an action asks for, whether or not it will be applied.
    package static func fields(of action: any Action) -> [AuditedAccess] {
        var fields: [AuditedAccess?] = []
        switch action {
        case let put as PutUser:
            fields = [name("user", put.user), roles(put.roles), password(put.password, put.removesPassword)]
            fields.append(put.maxTokenLifetime.map { .maxTokenLifetime($0) })
        case let put as PutRole: fields = [name("role", put.role), .grants(put.grants)]
        case let create as CreateToken:
            fields = [name("user", create.user), .text("token", create.token.id), roles(create.token.roles)]
            fields.append(create.token.scope.map { .text("prefix", $0.resource) })
        case let create as CreateJoinToken:
            fields = [.text("user", AccessToken.joinUser), .text("token", create.token.id)]
            fields.append(create.replaces.map { .text("replaces", $0) })
        case let login as LogInIdentity:
            fields = [name("user", login.user.name), .text("token", login.token.id), roles(login.roles)]
            fields += [.list("bindings", login.user.bindings), .text("subject", login.user.subject)]
        case let relink as RelinkUser: fields = [name("user", relink.user), .text("subject", relink.subject)]
        case let suspend as SuspendUser: fields = [name("user", suspend.user)]
        case let first as BootstrapAccess:
            fields = [name("user", first.user), .text("token", first.token.id)]
            fields += [roles([AccessRole.administrator]), password(first.password, false)]
        case let edit as EditAccess:
            fields = [name("user", edit.user), name("role", edit.role), password(edit.password, false)]
            if let grant = edit.grant {
                fields.append(
                    edit.kind == .grantPermission ? .grants([grant]) : .text("resource", grant.resource))
            }
        case let put as PutIssuer: fields = self.fields(of: put.issuer)
        case let put as PutBinding:
            let binding: ClaimBinding = put.binding
            let groups: [String] = binding.groups.map { "\($0.name)=\($0.roles.joined(separator: ","))" }
            fields = [
                name("issuer", binding.issuer),
                .list("claims", binding.claims.map { "\($0.name)=\($0.pattern)" }),
            ]
            fields.append(binding.user.map { name("user", $0) } ?? .list("groups", groups))
        case let transaction as AccessTransaction: fields = [.writes(transaction.writes.map(describe))]
        default: break
        }
        return fields.compactMap { $0 }
    }

    private static func describe(_ write: AccessTransaction.Write) -> [AuditedAccess] {
        let setting: Setting = write.condition.setting
        let subject: AuditedAccess? =
            setting.name == RateLimits.defaultUser ? .text("name", setting.name) : name("name", setting.name)
        let head: [AuditedAccess?] = [
            .text("method", write.isDeletion ? "DELETE" : "PUT"), .text("kind", setting.kind.word), subject,
        ]
        return head.compactMap { $0 } + fields(of: write.action)
    }

    /// Keys and authorities are long, so digests stand for them.
    private static func fields(of issuer: Issuer) -> [AuditedAccess?] {
        func hex(_ digest: [UInt8]) -> String { hexadecimal(digest.prefix(16)) }
        return [
            .text("url", issuer.url), .text("audience", issuer.audience),
            issuer.aliases.isEmpty ? nil : .list("aliases", issuer.aliases),
            issuer.keys == nil ? nil : .list("keys", issuer.keyDigests.map(hex)),
            issuer.authorities.map { .text("ca", hex(Crypto.digest(Array($0.utf8)))) },
            issuer.clientID.map { .text("client_id", $0) },
            issuer.clientSecret.map { .text("client_secret", $0.bytes.isEmpty ? "removed" : "set") },
            issuer.scopes.isEmpty ? nil : .list("scopes", issuer.scopes),
        ]
    }

    /// Anything but a valid name may be a pasted secret, and Parley's own secrets are valid names of users.
    private static func name(_ field: String, _ name: String) -> AuditedAccess? {
        let mayBeSecret: Bool = name.hasPrefix("parley-") && !Access.isValidName(name)
        return Access.isValidUserName(name) && !mayBeSecret ? .text(field, name) : nil
    }

    private static func roles(_ names: [String]?) -> AuditedAccess? { names.map { .list("roles", $0) } }

    private static func password(_ hash: Redacted?, _ isRemoved: Bool) -> AuditedAccess? {
        hash != nil || isRemoved ? .text("password", isRemoved ? "removed" : "set") : nil
    }
}

extension AuditDetails {
    /// Adds what only the result of a change to access control shows.
    package mutating func record(_ change: AccessChange) {
        guard !change.user.isEmpty else { return }
        if access.isEmpty { access = [.text("user", change.user), .text("token", change.name)] }
        if change.isNew { access.append(.expiry(change.expiresAt)) }
    }
}

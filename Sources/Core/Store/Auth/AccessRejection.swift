package import Primitives

/// The reason that a request was denied, or that a change to users, roles or tokens was rejected.
public enum AccessRejection: Error, Sendable, Equatable {
    /// The user lacks the permission on this resource. An empty name means all resources of the kind. For
    /// the kind `cluster`, the name is that of a namespace.
    case denied(user: String, Permission, ResourceKind, name: [UInt8])
    /// The principal is unknown, for example because its token has expired or its user was deleted.
    case unknownPrincipal
    /// Users already exist.
    case alreadyBootstrapped
    /// No administrator has been created yet.
    case notBootstrapped
    /// An action on the named issuer, binding or user failed.
    case identity(IdentityRejection, name: String)
    /// The user does not exist.
    case userNotFound(String)
    /// The role does not exist.
    case roleNotFound(String)
    /// The token does not exist.
    case tokenNotFound(String)
    /// The role is still assigned to a user.
    case roleInUse(String, by: String)
    /// A binding still gives the role to a group.
    case roleInBinding(String, binding: String)
    /// The built-in `admin` role cannot be changed.
    case builtInRole
    /// The change would lock out all administrators.
    case lastAdministrator
    /// The maximum number of users, roles, tokens or similar items has been reached. The value is that
    /// maximum.
    case tooMany(Int)
    /// Some node runs a release that does not support users.
    case unsupportedByCluster
    /// The write would exceed the storage quota of this prefix.
    case overQuota(prefix: String, maximum: Int, used: Int)
    /// The write fits the quota of this prefix, but not yet its shard's share.
    case overQuotaShare(prefix: String, maximum: Int)
    /// The caller's credentials must expire, so it may not set this password.
    case passwordNotAllowed
}

extension AccessRejection: BinaryCodable {
    var status: OutcomeStatus {
        switch self {
        case .denied, .unknownPrincipal, .passwordNotAllowed: .conditionFailed
        case .userNotFound, .roleNotFound, .tokenNotFound: .notFound
        case .alreadyBootstrapped, .notBootstrapped, .roleInUse, .builtInRole, .lastAdministrator,
            .unsupportedByCluster:
            .conflict
        case .roleInBinding: .conflict
        case .tooMany, .overQuota, .overQuotaShare: .full
        case .identity(let reason, _):
            reason == .issuerNotFound || reason == .bindingNotFound ? .notFound : .conflict
        }
    }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .denied(let user, let permission, let kind, let name):
            writer.tagged(1, user, permission, kind, name)
        case .unknownPrincipal: writer.byte(2)
        case .alreadyBootstrapped: writer.byte(3)
        case .notBootstrapped: writer.byte(4)
        case .userNotFound(let name): writer.tagged(5, name)
        case .roleNotFound(let name): writer.tagged(6, name)
        case .tokenNotFound(let id): writer.tagged(7, id)
        case .roleInUse(let role, let user): writer.tagged(8, role, user)
        case .roleInBinding(let role, let binding): writer.tagged(200, role, binding)
        case .builtInRole: writer.byte(9)
        case .identity(let reason, let name): writer.tagged(30, reason, name)
        case .lastAdministrator: writer.byte(10)
        case .tooMany(let maximum): writer.tagged(11, maximum)
        case .unsupportedByCluster: writer.byte(12)
        case .passwordNotAllowed: writer.byte(20)
        case .overQuota(let prefix, let maximum, let used): writer.tagged(13, prefix, maximum, used)
        case .overQuotaShare(let prefix, let maximum): writer.tagged(195, prefix, maximum)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1:
            self = .denied(
                user: try reader.next(), try reader.next(), try reader.next(), name: try reader.next())
        case 2: self = .unknownPrincipal
        case 3: self = .alreadyBootstrapped
        case 4: self = .notBootstrapped
        case 5: self = .userNotFound(try reader.next())
        case 6: self = .roleNotFound(try reader.next())
        case 7: self = .tokenNotFound(try reader.next())
        case 8: self = .roleInUse(try reader.next(), by: try reader.next())
        case 200: self = .roleInBinding(try reader.next(), binding: try reader.next())
        case 9: self = .builtInRole
        case 10: self = .lastAdministrator
        case 11: self = .tooMany(try reader.next())
        case 12: self = .unsupportedByCluster
        case 13:
            self = .overQuota(prefix: try reader.next(), maximum: try reader.next(), used: try reader.next())
        case 195: self = .overQuotaShare(prefix: try reader.next(), maximum: try reader.next())
        case 20: self = .passwordNotAllowed
        case 30: self = .identity(try reader.next(), name: try reader.next())
        default: throw .malformed
        }
    }
}

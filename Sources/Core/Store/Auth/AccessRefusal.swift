package import Primitives

/// The reason that a request was denied, or that a change to users, roles or tokens was rejected.
public enum AccessRefusal: Error, Sendable, Equatable {
    /// The user lacks the permission on this resource. An empty name means all resources of the kind.
    case denied(user: String, Right, ThingKind, name: [UInt8])
    /// The principal is unknown, for example because its token has expired or its user was deleted.
    case unknownPrincipal
    /// Users already exist.
    case founded
    /// No administrator has been created yet.
    case notFounded
    /// The user does not exist.
    case userNotFound(String)
    /// The role does not exist.
    case roleNotFound(String)
    /// The token does not exist.
    case tokenNotFound(String)
    /// The role is still assigned to a user.
    case roleInUse(String, by: String)
    /// The built-in `admin` role cannot be changed.
    case fixedRole
    /// The change would lock out all administrators.
    case lastAdministrator
    /// The given maximum count has been reached.
    case tooMany(Int)
    /// Some node runs a release that does not support users.
    case notYet
    /// The write would exceed the storage quota of this prefix.
    case overQuota(prefix: String, most: Int, used: Int)
}

extension AccessRefusal: Coded {
    var verdict: Verdict {
        switch self {
        case .denied, .unknownPrincipal: .conditionFailed
        case .userNotFound, .roleNotFound, .tokenNotFound: .notFound
        case .founded, .notFounded, .roleInUse, .fixedRole, .lastAdministrator, .notYet: .conflict
        case .tooMany, .overQuota: .full
        }
    }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .denied(let user, let right, let kind, let name): writer.form(1, user, right, kind, name)
        case .unknownPrincipal: writer.byte(2)
        case .founded: writer.byte(3)
        case .notFounded: writer.byte(4)
        case .userNotFound(let name): writer.form(5, name)
        case .roleNotFound(let name): writer.form(6, name)
        case .tokenNotFound(let id): writer.form(7, id)
        case .roleInUse(let role, let user): writer.form(8, role, user)
        case .fixedRole: writer.byte(9)
        case .lastAdministrator: writer.byte(10)
        case .tooMany(let most): writer.form(11, most)
        case .notYet: writer.byte(12)
        case .overQuota(let prefix, let most, let used): writer.form(13, prefix, most, used)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1:
            self = .denied(
                user: try reader.next(), try reader.next(), try reader.next(), name: try reader.next())
        case 2: self = .unknownPrincipal
        case 3: self = .founded
        case 4: self = .notFounded
        case 5: self = .userNotFound(try reader.next())
        case 6: self = .roleNotFound(try reader.next())
        case 7: self = .tokenNotFound(try reader.next())
        case 8: self = .roleInUse(try reader.next(), by: try reader.next())
        case 9: self = .fixedRole
        case 10: self = .lastAdministrator
        case 11: self = .tooMany(try reader.next())
        case 12: self = .notYet
        case 13:
            self = .overQuota(prefix: try reader.next(), most: try reader.next(), used: try reader.next())
        default: throw .malformed
        }
    }
}

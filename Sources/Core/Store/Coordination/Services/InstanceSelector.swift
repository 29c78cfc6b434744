package import Primitives

/// Names an instance, fully or by a part of its identity.
package enum InstanceSelector: BinaryCodable, Equatable {
    case key(InstanceKey)
    /// The instance with this ID on a node.
    case id(String, node: String)
    /// The same for the instance that has a check with this ID.
    case check(String, node: String)

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .key(let key): writer.tagged(1, key)
        case .id(let id, let node): writer.tagged(2, id, node)
        case .check(let id, let node): writer.tagged(3, id, node)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .key(try reader.next())
        case 2: self = .id(try reader.next(), node: try reader.next())
        case 3: self = .check(try reader.next(), node: try reader.next())
        default: throw .malformed
        }
    }
}

extension Keyspace {
    /// Returns the selected instance, whatever the reader may see.
    package func instance(selectedBy selector: InstanceSelector) throws(Rejection) -> ServiceInstance {
        switch selector {
        case .key(let key):
            if let found = instance(key) { return found }
            throw .service(.instanceNotFound(key.id))
        case .id(let id, let node):
            if let found = try lookUp(id, in: .instanceByID, node) { return found }
            throw .service(.instanceNotFound(id))
        case .check(let id, let node):
            if let found = try lookUp(id, in: .instanceByCheck, node) { return found }
            throw .service(.checkNotFound(id))
        }
    }

    /// Returns the instances without a node that have this ID and address, whatever the reader may see.
    package func nativeInstances(id: String, address: String) -> [InstanceKey] {
        guard Limits.isValidName(id) else { return [] }
        return coordination.keys(RowKey(.instanceByID, names: [id, ""])).map(\.trailingInstanceKey)
            .filter { instance($0)?.address == address }
    }

    private func lookUp(
        _ id: String, in index: RowKind, _ node: String
    ) throws(Rejection) -> ServiceInstance? {
        guard Limits.isValidName(id), node.isPrintable else { return nil }
        let rows = coordination.keys(RowKey(index, names: [id, node]), limit: 2)
        guard rows.count < 2 else { throw .service(.ambiguous(id)) }
        return rows.first.flatMap { instance($0.trailingInstanceKey) }
    }

    func requiredPermission(to permission: Permission, _ selector: InstanceSelector) -> RequiredPermission {
        if case .key(let key) = selector { return .service(permission, key.service) }
        guard let found = try? instance(selectedBy: selector) else {
            return RequiredPermission(permission, .services, .some)
        }
        return RequiredPermission.service(permission, found.service).concealed
    }
}

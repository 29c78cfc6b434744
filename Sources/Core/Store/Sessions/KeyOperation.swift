package import Primitives

/// A step of a transaction with Consul's semantics: it sees the steps before it, and may fail.
package struct KeyOperation: Sendable, Equatable {
    /// The raw values are part of the binary encoding.
    package enum Verb: UInt8, StringEnumValue {
        case set, cas, lock, unlock, delete, deleteTree, deleteCAS
        case get, getOrEmpty, getTree, checkIndex, checkSession, checkNotExists

        package var isWrite: Bool { rawValue < Verb.get.rawValue }
        package var isTree: Bool { self == .deleteTree || self == .getTree }
    }

    /// Why a step failed. The raw values are part of the binary encoding.
    package enum Failure: UInt8, StringEnumValue, Error {
        case staleIndex, missing, exists, invalidSession, held, notHeld, lockDelay
    }

    /// The maximum number of steps in a transaction. Fixed by the binary format.
    package static let maxCount = 128

    package var verb: Verb
    /// The key, or the prefix of a tree.
    package var key: [UInt8]
    package var value: [UInt8] = []
    package var flags: UInt64 = 0
    /// The expected modification revision.
    package var index = Revision.zero
    package var session = ""

    package init(_ verb: Verb, _ key: [UInt8]) { (self.verb, self.key) = (verb, key) }

    package var keyPermissions: [RequiredPermission] {
        let needed: [Permission] =
            switch verb {
            case .set, .delete, .deleteTree: [.write]
            case .cas, .lock, .unlock, .deleteCAS: [.write, .read]
            default: [.read]
            }
        return needed.map { RequiredPermission($0, .kv, verb.isTree ? .all(.prefix(key)) : .name(key)) }
    }
}

extension KeyOperation: FieldCodable, CustomStringConvertible {
    package init() { self.init(.get, []) }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&verb, &key, &value)
        try f.hidden(&flags, &index, &session)
        try f.check((verb.isTree || !key.isEmpty) && key.count <= Limits.leasedKeyBytes)
        try f.check(value.count <= Limits.valueBytes && (session.isEmpty || Limits.isValidLeaseID(session)))
    }

    /// Omits the value, because log listings show this text.
    package var description: String { "\(verb) '\(String(decoding: key.prefix(80), as: UTF8.self))'" }
}

/// The result of a list of ``KeyOperation``s.
package struct KeyOperationResults: ActionResult, FieldCodable {
    package struct Entry: BinaryCodable, Equatable {
        package let row: Row
        /// Whether the step returns the key's value.
        package let hasValue: Bool

        init(_ row: Row, hasValue: Bool = false) { (self.row, self.hasValue) = (row, hasValue) }

        // Not `fields`: the attributes are part of the key's record, which is immutable.
        package func encode(into writer: inout ByteWriter) {
            writer.values(row, row.attributes.flags, row.attributes.lockIndex, hasValue)
        }

        package init(reading reader: inout ByteReader) throws(ByteReaderError) {
            let item = try Row(reading: &reader).item
            row = Row(item, KeyAttributes(flags: try reader.varint(), lockIndex: try reader.varint()))
            hasValue = try reader.bool()
        }
    }

    package struct FailedStep: FieldCodable, Equatable {
        package var position = 0
        package var reason = KeyOperation.Failure.missing
        package init() {}

        package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
            try f.hidden(&position)
            try f.hidden(&reason)
        }
    }

    package static let code = ActionCode(142, 1)
    package var entries: [Entry] = []
    /// If there are any, nothing was written.
    package var failures: [FailedStep] = []
    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&entries)
        try f.hidden(&failures)
    }
}

/// Runs operations in order, and writes their net effect at one revision unless one fails.
package struct ApplyKeyOperations: Action {
    package static let code = ActionCode(142, 1)
    package var operations: [KeyOperation] = []
    package init() {}
    package init(_ operations: [KeyOperation]) { self.operations = operations }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&operations)
        try f.check(operations.count <= KeyOperation.maxCount, "operations", "are too many")
    }

    /// A lock with a small value can be released on a full node.
    package var consumesSpace: Bool {
        operations.contains {
            $0.verb == .set || $0.verb == .cas || $0.verb == .lock || $0.value.count > Limits.lockValueBytes
        }
    }

    package var storedBytes: Int { operations.reduce(0) { $0 + $1.key.count + $1.value.count } }

    package func requiredPermissions(in state: Keyspace, by authorizer: Authorizer) -> [RequiredPermission]? {
        operations.flatMap { operation in
            let session = operation.verb == .lock || operation.verb == .unlock ? operation.session : nil
            return operation.keyPermissions + state.requiredPermissions(toAttachTo: session, by: authorizer)
        }
    }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> KeyOperationResults {
        var overlay = KeyOverlay()
        let results = try overlay.run(operations, on: state)
        if results.failures.isEmpty { try overlay.commit(to: &state) }
        state.endDelays(after: operations)
        return results
    }

    /// Returns the results without writing anything.
    package func evaluate(in state: Keyspace) throws(Rejection) -> KeyOperationResults {
        var overlay = KeyOverlay()
        return try overlay.run(operations, on: state)
    }
}

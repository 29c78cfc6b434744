public import Primitives

/// An entry of the replicated log that changes the store.
///
/// ``encode()`` writes this layout, with numbers encoded by `ByteWriter`:
///
/// | offset | bytes | content |
/// |---|---|---|
/// | 0 | 1 | format version: 1, or 2 for a relayed write |
/// | 1 | 16 | request id, high and low half, little-endian |
/// | 17 | 8 | the leader's time, milliseconds since 1970, little-endian |
/// | 25 | 20 | in version 2 only, a `WriteStamp`: session (8), sequence number (8) and copy (4) |
/// | then | sized | principal, UTF-8 |
/// | then | 1 | operation: 1 put, 2 delete, 3 delete range, 4 increment, 5 batch, 6 compact, 7 transaction,
/// | | | 8 put with a lease, 9 coordination, |
/// | | | 10 idempotency key (sized, then 8 bytes) and another operation, |
/// | | | 11 fences (a count of 1 to 16, then each lock's kind, name and token) and another
/// | | | operation, which must not be 10 or 11 |
/// | then | | the operation's fields |
/// | last | 8 | only if 128 is added to the version, the shard's ID, little-endian |
public struct Command: Sendable, Equatable {
    /// Identifies the client's request.
    public var requestID: RequestID
    /// The leader's time when it proposed the command.
    public var time: WallTime
    /// The principal that sent the request, or empty if it was unauthenticated.
    public var principal: String
    /// The operation to apply.
    public var operation: Operation
    /// The client's idempotency key, which identifies retries of the request.
    public var idempotencyKey: IdempotencyKey?
    /// Set for a relayed write, from the format level ``FormatLevel/writeIDs`` on.
    package var stamp: WriteStamp?
    /// The carried shard that the command is for; nil for the group's own store.
    package var address: ShardID?

    /// Creates a command.
    public init(
        requestID: RequestID, time: WallTime, operation: Operation, principal: String = "",
        idempotencyKey: IdempotencyKey? = nil
    ) {
        self.requestID = requestID
        self.time = time
        self.operation = operation
        self.principal = principal
        self.idempotencyKey = idempotencyKey
    }

    static let formatVersion: UInt8 = 1
    static let stampedVersion: UInt8 = 2

    /// Returns the command's binary encoding.
    public func encode() -> [UInt8] {
        let fixedBytes: Int = stamp == nil ? 64 : 64 + WriteStamp.byteCount
        var writer = ByteWriter(capacity: fixedBytes + principal.utf8.count + operation.payloadSize)
        let version: UInt8 = stamp == nil ? Command.formatVersion : Command.stampedVersion
        writer.byte(address == nil ? version : version | Command.addressFlag)
        writer.fixed(requestID.high)
        writer.fixed(requestID.low)
        writer.fixed(time.milliseconds)
        stamp?.encode(into: &writer)
        writer.string(principal)
        if let idempotencyKey {
            writer.byte(OperationCode.idempotencyKey.rawValue)
            writer.string(idempotencyKey.key)
            writer.fixed(idempotencyKey.fingerprint)
        }
        operation.encode(into: &writer)
        if let address { writer.fixed(address.rawValue) }
        return writer.take()
    }

    /// Decodes a command. Accepts only what ``encode()`` can produce.
    public init(decoding payload: [UInt8]) throws(CommandError) {
        let result = unsafe payload.withUnsafeBytes { bytes in
            Result { () throws(CommandError) in
                let view = try unsafe CommandView(bytes)
                let (fences, id, time) = unsafe (view.fences, view.requestID, view.time)
                let principal = unsafe String(decoding: view.principal, as: UTF8.self)
                let idempotencyKey = unsafe view.idempotencyKey
                let type = unsafe view.type.map { unsafe String(decoding: $0, as: UTF8.self) }
                let plain = unsafe view.operation.copied()
                let operation = type.map { .typed($0, plain) } ?? plain
                return Command(
                    requestID: id, time: time,
                    operation: fences.isEmpty ? operation : .fenced(fences, operation),
                    principal: principal, idempotencyKey: idempotencyKey)
            }
        }
        self = try result.get()
        stamp = Command.stamp(of: payload)
        address = Command.address(of: payload)
    }

    /// Returns the request id of an encoded command without decoding the rest. Returns nil if the payload is
    /// too short or has another version.
    public static func requestID(of payload: [UInt8]) -> RequestID? {
        guard payload.count >= 25, (formatVersion...stampedVersion).contains(payload[0] & ~addressFlag) else {
            return nil
        }
        return unsafe payload.withUnsafeBytes { bytes in
            unsafe RequestID(
                high: UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: 1, as: UInt64.self)),
                low: UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: 9, as: UInt64.self)))
        }
    }
}

extension LeaseChoice: BinaryCodable {
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .existing(let id): writer.tagged(1, id)
        case .current: writer.byte(2)
        case .dedicated(let milliseconds): writer.tagged(3, milliseconds)
        }
    }

    package init(reading reader: inout ByteReader) throws(ByteReaderError) {
        switch try reader.byte() {
        case 1: self = .existing(try reader.next())
        case 2: self = .current
        case 3:
            let milliseconds: Int64 = try reader.next()
            guard milliseconds > 0 else { throw .malformed }
            self = .dedicated(milliseconds: milliseconds)
        default: throw .malformed
        }
    }
}

/// An error in decoding a command.
public enum CommandError: Error, Equatable, Sendable {
    /// The bytes are truncated, invalid or beyond the format's limits.
    case malformed
    /// The format version is not supported.
    case unknownVersion(UInt8)
    /// The operation code is not known to this release.
    case unknownOperation(UInt8)
}

/// The operation codes of the binary encoding. They must never be reused.
enum OperationCode: UInt8 {
    case put = 1
    case delete = 2
    case deleteRange = 3
    case increment = 4
    case batch = 5
    case compact = 6
    case transaction = 7
    case leasedPut = 8
    case coordinate = 9
    /// An idempotency key and the request's fingerprint, followed by another operation.
    case idempotencyKey = 10
    /// Fencing tokens, followed by the operation that they guard.
    case fenced = 11
    /// A content type, followed by the put that it applies to.
    case typed = 12
    /// A batch with a content type, possibly empty, for each value.
    case typedBatch = 13
}

extension Operation {
    /// The approximate size of the keys and values in bytes.
    public var payloadSize: Int {
        switch self {
        case .put(let key, let value, _, _), .leasedPut(let key, let value, _, _, _):
            key.count + value.count
        case .batch(let puts, _): puts.reduce(0) { $0 + $1.key.count + $1.value.count + 8 }
        case .delete(let key, _, _, _), .increment(let key, _): key.count
        case .deleteRange(let range): range.start.count + (range.end?.count ?? 0)
        case .compact: 0
        case .transaction(let transaction): transaction.payloadSize
        case .coordinate(.act(let action)): action.value.payloadSize
        case .coordinate: 64
        case .fenced(let fences, let operation):
            fences.reduce(operation.payloadSize) { $0 + $1.lock.name.utf8.count + 16 }
        case .typed(let type, let operation): type.utf8.count + operation.payloadSize
        }
    }

    // Not `tagged`: every put passes through here, and `CommandView` reads it back without copying.
    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .put(let key, let value, let condition, let returnPrevious):
            writer.byte(OperationCode.put.rawValue)
            encode(condition, flags: returnPrevious ? 4 : 0, into: &writer)
            writer.sized(key)
            writer.sized(value)
        case .delete(let key, let condition, let returnPrevious, let mustExist):
            writer.byte(OperationCode.delete.rawValue)
            encode(condition, flags: (returnPrevious ? 4 : 0) | (mustExist ? 8 : 0), into: &writer)
            writer.sized(key)
        case .deleteRange(let range):
            writer.byte(OperationCode.deleteRange.rawValue)
            writer.sized(range.start)
            writer.bool(range.end != nil)
            if let end = range.end { writer.sized(end) }
        case .increment(let key, let by):
            writer.byte(OperationCode.increment.rawValue)
            writer.signed(by)
            writer.sized(key)
        case .batch(let puts, let createOnly):
            let isTyped = puts.contains { $0.type != nil }
            writer.byte((isTyped ? OperationCode.typedBatch : .batch).rawValue)
            writer.bool(createOnly)
            writer.varint(UInt64(puts.count))
            for put in puts {
                writer.sized(put.key)
                writer.sized(put.value)
                if isTyped { writer.string(put.type ?? "") }
            }
        case .compact(let revision):
            writer.byte(OperationCode.compact.rawValue)
            writer.counter(revision)
        case .transaction(let transaction):
            writer.byte(OperationCode.transaction.rawValue)
            transaction.encode(into: &writer)
        case .leasedPut(let key, let value, let condition, let returnPrevious, let lease):
            writer.byte(OperationCode.leasedPut.rawValue)
            encode(condition, flags: returnPrevious ? 4 : 0, into: &writer)
            writer.sized(key)
            writer.sized(value)
            lease.encode(into: &writer)
        case .coordinate(let command):
            writer.byte(OperationCode.coordinate.rawValue)
            command.encode(into: &writer)
        case .fenced(let fences, let operation):
            writer.byte(OperationCode.fenced.rawValue)
            writer.fences(fences)
            operation.encode(into: &writer)
        case .typed(let type, let operation):
            writer.byte(OperationCode.typed.rawValue)
            writer.string(type)
            operation.encode(into: &writer)
        }
    }

    /// Writes a byte with the kind of precondition in its lowest two bits and flags in the others, followed
    /// by the expected revision if there is one.
    private func encode(_ condition: Precondition?, flags: UInt8, into writer: inout ByteWriter) {
        switch condition {
        case nil: writer.byte(flags)
        case .revision(let revision):
            writer.byte(flags | 1)
            writer.counter(revision)
        case .absent: writer.byte(flags | 2)
        case .exists: writer.byte(flags | 3)
        }
    }
}

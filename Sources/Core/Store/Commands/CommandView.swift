import Primitives

// The only command decoder. It borrows from the payload instead of copying, so that a put copies its value
// only once, into the record.

/// A decoded command whose keys and values point into the payload.
@unsafe struct CommandView: ~Copyable {
    let requestID: RequestID
    let time: WallTime
    let stamp: WriteStamp?
    let principal: UnsafeRawBufferPointer
    let operation: OperationView
    let idempotencyKey: IdempotencyKey?
    /// The content type of the value to put, if any.
    let type: UnsafeRawBufferPointer?
    /// The fencing tokens that must be current for the operation to be applied.
    let fences: [Fence]

    /// Parses all of `payload` up front, so that a malformed command is never partly applied.
    init(_ payload: UnsafeRawBufferPointer) throws(CommandError) {
        do {
            unsafe self = try unsafe CommandView(parsing: payload)
        } catch let error as CommandError {
            throw error
        } catch {
            throw .malformed
        }
    }

    private init(parsing payload: UnsafeRawBufferPointer) throws {
        let isAddressed: Bool = unsafe (payload.first ?? 0) & Command.addressFlag != 0
        let end: Int = isAddressed ? max(1, payload.count - Command.addressBytes) : payload.count
        var reader = unsafe RawReader(UnsafeRawBufferPointer(start: payload.baseAddress, count: end))
        let version = try unsafe reader.byte() & ~Command.addressFlag
        guard version == Command.formatVersion || version == Command.stampedVersion else {
            throw CommandError.unknownVersion(version)
        }
        let requestID = unsafe RequestID(high: try reader.fixed(), low: try reader.fixed())
        let time = unsafe WallTime(milliseconds: try reader.fixed())
        let stamp: WriteStamp? =
            version == Command.stampedVersion ? try unsafe WriteStamp(reading: &reader) : nil
        let principal = try unsafe reader.sized(upTo: 65_535)
        guard unsafe CommandView.isValidUTF8(principal) else { throw CommandError.malformed }
        var number = try unsafe reader.byte()
        var idempotencyKey: IdempotencyKey?
        if number == OperationCode.idempotencyKey.rawValue {
            let key = try unsafe reader.sized(upTo: IdempotencyKey.maxBytes + 20)
            guard unsafe IdempotencyKey.isValidInCommand(key) else { throw CommandError.malformed }
            idempotencyKey = unsafe IdempotencyKey(
                key: String(decoding: key, as: UTF8.self), fingerprint: try reader.fixed())
            number = try unsafe reader.byte()
        }
        var fences: [Fence] = []
        if number == OperationCode.fenced.rawValue {
            fences = try unsafe reader.fences()
            number = try unsafe reader.byte()
        }
        var type: UnsafeRawBufferPointer?
        if number == OperationCode.typed.rawValue {
            unsafe type = unsafe try CommandView.readType(&reader)
            number = try unsafe reader.byte()
            let isPut = number == OperationCode.put.rawValue || number == OperationCode.leasedPut.rawValue
            guard isPut, unsafe type != nil else { throw CommandError.malformed }
        }
        guard let code = OperationCode(rawValue: number) else {
            throw CommandError.unknownOperation(number)
        }
        let operation = try unsafe OperationView(code, type: type, &reader)
        try unsafe reader.expectEnd()
        unsafe self.requestID = requestID
        unsafe self.time = time
        unsafe self.stamp = stamp
        unsafe self.principal = unsafe principal
        unsafe self.operation = unsafe operation
        unsafe self.idempotencyKey = idempotencyKey
        unsafe self.type = unsafe type
        unsafe self.fences = fences
    }

    /// Reads a content type. Returns nil if it is empty.
    fileprivate static func readType(
        _ reader: inout RawReader
    ) throws(ByteReaderError) -> UnsafeRawBufferPointer? {
        let type = try unsafe reader.sized(upTo: Limits.contentTypeBytes)
        // A content type must be a valid HTTP header value (RFC 9110, section 5.5), restricted to printable
        // ASCII.
        guard unsafe type.allSatisfy({ 32...126 ~= $0 }) else { throw .malformed }
        return unsafe type.isEmpty ? nil : type
    }

    /// Returns whether the bytes are valid UTF-8. Names are usually ASCII, which is much cheaper to check.
    private static func isValidUTF8(_ bytes: UnsafeRawBufferPointer) -> Bool {
        if unsafe bytes.allSatisfy({ $0 < 128 }) { return true }
        return unsafe String(validating: bytes, as: UTF8.self) != nil
    }
}

/// A put whose key and value point into the payload.
@unsafe struct PutView {
    let key, value: UnsafeRawBufferPointer
    /// The value's content type, if any.
    var type: UnsafeRawBufferPointer?
}

/// An operation whose keys and values point into the payload.
@unsafe enum OperationView: ~Copyable {
    case put(PutView, guard: Precondition?, returnPrevious: Bool)
    case delete(UnsafeRawBufferPointer, guard: Precondition?, returnPrevious: Bool, mustExist: Bool)
    case deleteRange(start: UnsafeRawBufferPointer, end: UnsafeRawBufferPointer?)
    case increment(UnsafeRawBufferPointer, by: Int64)
    case batch([PutView], createOnly: Bool)
    case compact(Revision)
    case transaction(Transaction)
    case leasedPut(PutView, guard: Precondition?, returnPrevious: Bool, lease: LeaseChoice)
    case coordinate(CoordinationCommand)

    /// Reads the fields after the operation code. `type` is the content type of a put's value.
    init(
        _ code: OperationCode, type: UnsafeRawBufferPointer?, _ reader: inout RawReader
    ) throws(ByteReaderError) {
        switch code {
        case .put:
            let (condition, flags) = try unsafe OperationView.readPrecondition(&reader, flags: 4)
            unsafe self = unsafe .put(
                try OperationView.readPut(&reader, type: type), guard: condition,
                returnPrevious: flags & 4 != 0)
        case .delete:
            let (condition, flags) = try unsafe OperationView.readPrecondition(&reader, flags: 12)
            unsafe self = unsafe .delete(
                try OperationView.readKey(&reader), guard: condition, returnPrevious: flags & 4 != 0,
                mustExist: flags & 8 != 0)
        case .deleteRange:
            let start = try unsafe reader.sized(upTo: Limits.keyBytes)
            let end = try unsafe reader.bool() ? try reader.sized(upTo: Limits.keyBytes) : nil
            unsafe self = unsafe .deleteRange(start: start, end: end)
        case .increment:
            let by = try unsafe reader.signed()
            unsafe self = unsafe .increment(try OperationView.readKey(&reader), by: by)
        case .batch, .typedBatch:
            let createOnly = try unsafe reader.bool()
            let count = try unsafe reader.count(upTo: Limits.batchCount)
            var puts: [PutView] = unsafe []
            unsafe puts.reserveCapacity(min(count, reader.count / 3))
            for _ in 0..<count {
                var put = try unsafe OperationView.readPut(&reader, type: nil)
                if code == .typedBatch { unsafe put.type = unsafe try CommandView.readType(&reader) }
                unsafe puts.append(put)
            }
            // Reject a `typedBatch` in which no put has a content type: the encoder writes that as a plain
            // `batch`.
            guard unsafe code == .batch || puts.contains(where: { unsafe $0.type != nil }) else {
                throw .malformed
            }
            unsafe self = unsafe .batch(puts, createOnly: createOnly)
        case .compact:
            unsafe self = unsafe .compact(Revision(try reader.varint()))
        case .transaction:
            unsafe self = .transaction(try unsafe Transaction(&reader))
        case .idempotencyKey, .fenced, .typed: throw .malformed
        case .leasedPut:
            let (condition, flags) = try unsafe OperationView.readPrecondition(&reader, flags: 4)
            let put = try unsafe OperationView.readPut(&reader, type: type)
            guard unsafe put.key.count <= Limits.leasedKeyBytes else { throw .malformed }
            unsafe self = unsafe .leasedPut(
                put, guard: condition, returnPrevious: flags & 4 != 0,
                lease: try OperationView.readRest(&reader) { rest throws(ByteReaderError) in
                    try LeaseChoice(reading: &rest)
                })
        case .coordinate:
            unsafe self = .coordinate(
                try unsafe OperationView.readRest(&reader) { rest throws(ByteReaderError) in
                    try CoordinationCommand(reading: &rest)
                })
        }
    }

    /// Decodes all remaining bytes as a single value.
    private static func readRest<Value>(
        _ reader: inout RawReader, _ read: (inout ByteReader) throws(ByteReaderError) -> Value
    ) throws(ByteReaderError) -> Value {
        var rest = unsafe ByteReader([UInt8](try reader.raw(reader.count)))
        let value = try read(&rest)
        try rest.expectEnd()
        return value
    }

    private static func readKey(_ reader: inout RawReader) throws(ByteReaderError) -> UnsafeRawBufferPointer {
        let key = try unsafe reader.sized(upTo: Limits.keyBytes)
        guard key.count > 0 else { throw .malformed }
        return unsafe key
    }

    private static func readPut(
        _ reader: inout RawReader, type: UnsafeRawBufferPointer?
    ) throws(ByteReaderError) -> PutView {
        let key = try unsafe readKey(&reader)
        return unsafe PutView(key: key, value: try reader.sized(upTo: Limits.valueBytes), type: type)
    }

    private static func readPrecondition(
        _ reader: inout RawReader, flags allowed: UInt8
    ) throws(ByteReaderError) -> (Precondition?, UInt8) {
        let byte = try unsafe reader.byte()
        guard byte & ~(allowed | 3) == 0 else { throw .malformed }
        switch byte & 3 {
        case 0: return (nil, byte)
        case 1: return unsafe (.revision(Revision(try reader.varint())), byte)
        case 2: return (.absent, byte)
        default: return (.exists, byte)
        }
    }

    /// Returns the operation with its keys and values copied.
    consuming func copied() -> Operation {
        switch unsafe consume self {
        case .put(let put, let condition, let returnPrevious):
            unsafe .put(
                key: [UInt8](put.key), value: [UInt8](put.value), guard: condition,
                returnPrevious: returnPrevious)
        case .delete(let key, let condition, let returnPrevious, let mustExist):
            unsafe .delete(
                key: [UInt8](key), guard: condition, returnPrevious: returnPrevious, mustExist: mustExist)
        case .deleteRange(let start, let end):
            unsafe .deleteRange(KeyRange(start: [UInt8](start), end: end.map { unsafe [UInt8]($0) }))
        case .increment(let key, let by):
            unsafe .increment(key: [UInt8](key), by: by)
        case .batch(let puts, let createOnly):
            unsafe .batch(
                puts.map {
                    unsafe BatchPut(
                        key: [UInt8]($0.key), value: [UInt8]($0.value),
                        type: $0.type.map { unsafe String(decoding: $0, as: UTF8.self) })
                },
                createOnly: createOnly)
        case .compact(let revision): .compact(revision)
        case .transaction(let transaction): .transaction(transaction)
        case .leasedPut(let put, let condition, let returnPrevious, let lease):
            unsafe .leasedPut(
                key: [UInt8](put.key), value: [UInt8](put.value), guard: condition,
                returnPrevious: returnPrevious, lease: lease)
        case .coordinate(let command): .coordinate(command)
        }
    }
}

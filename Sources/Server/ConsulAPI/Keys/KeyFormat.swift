// The limits, error messages and JSON form that `/v1/kv` and `/v1/txn` share.

import Admission
import JSON
import Primitives
import Store

extension KeyOperation {
    func validate() throws(ConsulError) {
        guard verb.isTree || !key.isEmpty else { throw .badRequest("Missing key name") }
        guard key.count <= SizeLimits.keyBytes else {
            throw .badRequest("a key may have \(SizeLimits.keyBytes) bytes at most")
        }
        guard value.count <= SizeLimits.valueBytes else {
            throw ConsulError(
                413,
                "Value for key \(quoted(key)) is too large (\(value.count) > \(SizeLimits.valueBytes) bytes)")
        }
        guard Limits.isValidLeaseID(session) || session.isEmpty && verb != .lock && verb != .unlock else {
            throw .unavailable(describe(.invalidSession))
        }
    }

    func describe(_ failure: Failure) -> String {
        let (key, session) = ("key \(quoted(key))", quoted(session.utf8))
        return switch failure {
        case .staleIndex where verb == .checkIndex:
            "failed index check for \(key), its modify index is not \(index)"
        case .staleIndex: "failed to \(verb == .cas ? "set" : "delete") \(key), index is stale"
        case .missing: "\(key) doesn't exist"
        case .exists: "\(key) exists"
        case .invalidSession: "invalid session \(session)"
        case .held: "failed to lock \(key), lock is already held"
        case .lockDelay: "failed to lock \(key) due to lock delay"
        case .notHeld where verb == .checkSession:
            "failed session check for \(key), its session is not \(session)"
        case .notHeld: "failed to unlock \(key), lock isn't held, or is held by another session"
        }
    }
}

extension Row {
    /// The approximate size of the row in a response.
    func entryBytes(withValue: Bool = true) -> Int { keyCount + (withValue ? valueCount * 4 / 3 : 0) + 200 }
}

extension [Row] {
    var entryBytes: Int { reduce(0) { $0 + $1.entryBytes() } }
}

extension JSONWriter {
    mutating func entry(_ row: Row, withValue: Bool = true) {
        let attributes = row.attributes
        field("LockIndex", attributes.lockIndex)
        field("Key", String(decoding: row.key, as: UTF8.self))
        field("Flags", attributes.flags)
        name("Value")
        if withValue, row.valueCount > 0 { base64(row.value[...]) } else { null() }
        if let session = row.lease { field("Session", session) }
        field("CreateIndex", row.createRevision.rawValue)
        field("ModifyIndex", row.modRevision.rawValue)
    }
}

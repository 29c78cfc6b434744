// etcd's messages in JSON: zero values are omitted, 64-bit integers are strings, and bytes are base64.

import JSON
import ParleyClient
import Primitives

extension JSONValue {
    static func message(_ fields: KeyValuePairs<String, JSONValue>) -> JSONValue {
        .object(fields.map { Member($0.key, $0.value) })
    }

    static func int64(_ number: Int64) -> JSONValue { .string(String(number)) }

    static func base64(_ bytes: [UInt8]) -> JSONValue { .string(Base64.text(bytes)) }

    /// As `key`, the lowest key. As `range_end`, no upper bound.
    static let unbounded = JSONValue.base64([0])

    func int64(_ name: String) -> Int64 { text(name).flatMap { Int64($0) } ?? self[name]?.integer ?? 0 }
    func strings(_ name: String) -> [String] { (items(name) ?? []).compactMap(\.string) }
    var headerRevision: Int64 { self["header"]?.int64("revision") ?? 0 }
}

/// etcd's `KeyValue`. The value stays in base64, because it is only passed on.
struct EtcdKeyValue {
    let key: [UInt8]
    let encodedValue: String
    let createRevision: Int64, modRevision: Int64, version: Int64, lease: Int64

    init(_ json: JSONValue) {
        key = Base64.decode(Array((json.text("key") ?? "").utf8)) ?? []
        encodedValue = json.text("value") ?? ""
        (createRevision, modRevision) = (json.int64("create_revision"), json.int64("mod_revision"))
        (version, lease) = (json.int64("version"), json.int64("lease"))
    }

    static func deletion(of key: [UInt8]) -> EtcdKeyValue { EtcdKeyValue(.message(["key": .base64(key)])) }

    var isDeletion: Bool { version == 0 }
    /// The approximate size in memory and in a message.
    var byteCount: Int { 2 * key.count + encodedValue.utf8.count + 128 }

    var json: JSONValue {
        .message([
            "key": .base64(key), "value": .string(encodedValue), "create_revision": .int64(createRevision),
            "mod_revision": .int64(modRevision), "version": .int64(version), "lease": .int64(lease),
        ])
    }
}

/// A gRPC status other than OK.
struct GatewayError: Error {
    enum Code: Int64 {
        case unknown = 2, invalidArgument = 3, deadlineExceeded = 4, notFound = 5, permissionDenied = 7
        case resourceExhausted = 8, failedPrecondition = 9, outOfRange = 11, unimplemented = 12
        case unavailable = 14, unauthenticated = 16
    }

    /// The name of the cluster that failed.
    let cluster: String
    let code: Code
    let message: String

    var isTransient: Bool {
        code == .unavailable || code == .deadlineExceeded || message == "etcdserver: too many requests"
            || message == "context deadline exceeded" || isParleyFull
    }

    /// Parley takes a moment to notice that memory has been freed.
    private var isParleyFull: Bool { cluster == "Parley" && message.hasSuffix("database space exceeded") }

    var hint: String {
        if isParleyFull { return " (a quota, --memory-limit or the disk; see parley doctor)" }
        if needsLogin { return cluster == "etcd" ? " (see --etcd-user)" : " (see --token-file)" }
        return cluster == "etcd" && message.contains("certificate") ? " (see --etcd-ca and --etcd-cert)" : ""
    }

    var needsLogin: Bool {
        code == .unauthenticated || message == "etcdserver: user name is empty"
            || message == "etcdserver: revision of auth store is old"
    }
}

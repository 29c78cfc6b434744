import JSON
import Primitives

/// An API and its port. etcd's is used through its JSON gateway.
enum API: Int {
    case native = 7071
    case etcd = 2379
    case consul = 8500

    /// The etcd or Consul port of ``Cluster/portNamespace``.
    var namespacePort: Int { rawValue + 1 }
}

struct Request: CustomStringConvertible {
    /// The method and the target.
    let line: String
    let body: String
    var idempotencyKey: String?
    private let namespace: String

    /// `namespace` selects the port of the etcd or Consul API.
    init(_ line: String, _ body: String = "", in namespace: String = "") {
        self.namespace = namespace
        self.line = line
        self.body = body
    }

    var api: API { line.contains(" /v3/") ? .etcd : line.contains(" /v1/") ? .consul : .native }
    var port: Int { namespace.isEmpty ? api.rawValue : api.namespacePort }
    var description: String { "\(line) \(abbreviated(body))" }

    func encoded(token: String?) -> [UInt8] {
        var lines: [String] = ["\(line) HTTP/1.1", "Host: localhost", "Content-Length: \(body.utf8.count)"]
        if let token { lines.append("Authorization: Bearer \(token)") }
        if let idempotencyKey { lines.append("Idempotency-Key: \(idempotencyKey)") }
        if body.hasPrefix("{") { lines.append("Content-Type: application/json") }
        return Array((lines + ["", body]).joined(separator: "\r\n").utf8)
    }
}

struct Response: CustomStringConvertible {
    /// Zero if no complete response arrived.
    var status: Int = 0
    /// By lower-case name.
    var headers: [String: String] = [:]
    var body: [UInt8] = []

    var json: JSONValue { (try? JSONValue(parsing: body)) ?? .null }
    var code: String? { json["code"]?.string }
    /// The values of a list's keys.
    var values: Set<String> { Set(json["items"]?.elements?.compactMap { $0["value"]?.string } ?? []) }
    /// etcd's gateway reports the error of a stream in the body.
    var isSuccess: Bool { status / 100 == 2 && !body.starts(with: #"{"error""#.utf8) }
    /// Whether clients try again, at another node.
    var isTransient: Bool { !isSuccess && (status / 100 != 4 || status == 408 || status == 429) }
    var description: String { status == 0 ? "no response" : "\(status) \(abbreviated(text(body)))" }
}

private func abbreviated(_ body: String) -> String {
    let maxCharacters: Int = 400
    return body.prefix(maxCharacters).split(separator: "\n").joined(separator: " ")
}

func base64(_ plain: String) -> String { Base64.text(Array(plain.utf8)) }

extension JSONValue {
    var decodedBase64: String? { string.flatMap { Base64.decode($0.utf8) }.map(text) }
    /// etcd's gateway puts numbers in strings.
    var wholeNumber: Int64? { integer ?? string.flatMap { Int64($0) } }

    func strings(_ field: String) -> [String] { self[field]?.elements?.compactMap(\.string) ?? [] }
}

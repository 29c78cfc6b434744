// Parses the JSON body that registers an instance.

import JSON
import Store

extension ServiceInstance {
    init(service: String, id: String, json bytes: [UInt8]) throws(Problem) {
        self.init()
        (self.service, self.id) = (service, id)
        guard bytes.count <= 4 * Store.Limits.instanceBytes else {
            throw Problem(
                .contentTooLarge, "an instance may have at most \(Store.Limits.instanceBytes) bytes")
        }
        var body = try ObjectReader(JSONValue(body: bytes), at: "")
        try body.read("address", &address)
        try body.read("port", &port)
        try body.read("meta", &meta)
        try body.read("tags", &tags, "a list of strings") { list in
            list.elements.flatMap { $0.allSatisfy { $0.string != nil } ? $0.compactMap(\.string) : nil }
        }
        var weights = try ObjectReader(body.take("weights") ?? .object([]), at: "weights")
        try weights.read("passing", &passingWeight)
        try weights.read("warning", &warningWeight)
        try weights.finish()
        if let check = body.take("check") {
            checks = [try HealthCheck(check, at: "check", id: "service:\(id)")]
        }
        var list: [JSONValue] = []
        try body.read("checks", &list, "a list of checks") { $0.elements }
        for (index, check) in list.enumerated() {
            checks.append(try HealthCheck(check, at: "checks[\(index)]", id: "service:\(id):\(index + 1)"))
        }
        try body.finish()
        guard !address.isEmpty else { throw Problem.invalid("address", "is missing") }
        if let error = validationError { throw Problem(.invalid, error) }
    }
}

extension HealthCheck {
    fileprivate init(_ value: JSONValue, at path: String, id defaultID: String) throws(Problem) {
        self.init()
        var body = try ObjectReader(value, at: path)
        let kinds: [(member: String, kind: CheckDefinition.Kind)] = [
            ("ttl_ms", .ttl), ("http", .http), ("tcp", .tcp), ("grpc", .grpc),
        ]
        let chosen = kinds.filter { value[$0.member] != nil }
        guard chosen.count == 1 else {
            throw Problem.invalid(path, "must have exactly one of ttl_ms, http, tcp and grpc")
        }
        (id, definition.kind) = (defaultID, chosen[0].kind)
        if definition.isActive {
            try body.read(chosen[0].member, &definition.target)
            try body.read("interval_ms", &definition.interval)
            try body.read("timeout_ms", &definition.timeout)
            try body.read("success_threshold", &definition.successThreshold)
            try body.read("failure_threshold", &definition.failureThreshold)
            try body.read("tls_skip_verify", &definition.skipsTLSVerification)
            try body.read("tls_server_name", &definition.options.serverName)
        } else {
            try body.read("ttl_ms", &definition.interval)
            status = .passing
        }
        if definition.kind == .http {
            try body.read("method", &definition.method)
            try body.read("headers", &definition.headers)
            try body.read("body", &definition.options.body)
            try body.read("follow_redirects", &definition.options.followsRedirects)
        } else if definition.isActive {
            try body.read("tls", &definition.options.usesTLS)
        }
        try body.read("id", &id)
        try body.read("name", &name)
        try body.read("notes", &notes)
        try body.read("deregister_after_ms", &definition.deregisterAfter)
        try body.read("status", &status, "passing, warning or critical") {
            $0.string.flatMap { HealthStatus(.text($0)) }
        }
        try body.finish()
    }
}

/// Reads the members of a nested JSON object, and rejects those that nothing has read.
private struct ObjectReader {
    private let members: [JSONValue.Member]
    private let prefix: String
    private var known: [String] = []

    init(_ value: JSONValue, at path: String) throws(Problem) {
        guard let all = value.members else { throw Problem.invalid(path, "must be an object") }
        (members, prefix) = (all, path.isEmpty ? "" : path + ".")
    }

    mutating func take(_ name: String) -> JSONValue? {
        known.append(name)
        return members.last { $0.name == name }?.value
    }

    mutating func read<Value>(
        _ name: String, _ target: inout Value, _ expected: String, _ convert: (JSONValue) -> Value?
    ) throws(Problem) {
        guard let json = take(name) else { return }
        guard let value = convert(json) else { throw Problem.invalid(prefix + name, "must be \(expected)") }
        target = value
    }

    mutating func read(_ name: String, _ target: inout String) throws(Problem) {
        try read(name, &target, "a string") { $0.string }
    }

    mutating func read(_ name: String, _ target: inout Bool) throws(Problem) {
        try read(name, &target, "true or false") { $0.bool }
    }

    mutating func read<Number: FixedWidthInteger>(_ name: String, _ target: inout Number) throws(Problem) {
        try read(name, &target, "a whole number") { $0.integer.flatMap { Number(exactly: $0) } }
    }

    mutating func read(_ name: String, _ target: inout [NamedValue]) throws(Problem) {
        try read(name, &target, "an object of strings with distinct names") { json in
            guard let all = json.members else { return nil }
            let entries = all.compactMap { member in member.value.string.map { NamedValue(member.name, $0) } }
            return Set(entries.map(\.name)).count == all.count ? entries.sorted { $0.name < $1.name } : nil
        }
    }

    func finish() throws(Problem) {
        for member in members where !known.contains(member.name) {
            throw Problem.unknownMember(member.name, under: prefix, among: known)
        }
    }
}

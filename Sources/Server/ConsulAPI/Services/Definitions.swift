// Reads the services and checks in registrations.

import JSON
import Primitives
import Store

extension RequestObject {
    func pairs(_ name: String) throws(ConsulError) -> [NamedValue] {
        try value(name, "an object of strings") { value -> [NamedValue]? in
            let pairs = value.members?.compactMap { member in
                member.value.string.map { NamedValue(member.name, $0) }
            }
            return pairs?.count == value.members?.count ? pairs?.sorted { $0.name < $1.name } : nil
        } ?? []
    }

    /// The objects in `Check` and `Checks`.
    func checks() throws(ConsulError) -> [RequestObject] {
        try ([object("Check")] + objects("Checks")).filter { !$0.isEmpty }
    }

    func status() throws(ConsulError) -> HealthStatus? {
        guard let word = try string("Status") else { return nil }
        guard let status = HealthStatus(APIValue.text(word)) else {
            throw .badRequest("Invalid check status: \(quoted(word.utf8))")
        }
        return status
    }

    /// Returns nil also for zero.
    fileprivate func milliseconds(_ name: String) throws(ConsulError) -> Int64? {
        try duration(name).flatMap { $0 == .zero ? nil : $0.milliseconds }
    }
}

extension ServiceInstance {
    /// Reads an instance without its checks. The caller reads the `others` fields.
    init(_ fields: RequestObject, nameField: String, others: [String]) throws(ConsulError) {
        try fields.allowOnly(
            others + [nameField, "ID", "Tags", "Address", "Port", "Meta", "Weights", "EnableTagOverride"])
        guard let name = try fields.string(nameField) else { throw .badRequest("Missing service name") }
        self.init()
        (service, id) = (name, try fields.string("ID") ?? name)
        (address, port) = (
            try fields.string("Address") ?? "", Int(try fields.number("Port", upTo: 65_535) ?? 0)
        )
        (tags, meta) = (try fields.strings("Tags"), try fields.pairs("Meta"))
        enablesTagOverride = try fields.flag("EnableTagOverride")
        let weights = try fields.object("Weights")
        try weights.allowOnly(["Passing", "Warning"])
        guard !weights.isEmpty else { return }
        passingWeight = Int(try weights.number("Passing", upTo: 65_535) ?? 0)
        warningWeight = Int(try weights.number("Warning", upTo: 65_535) ?? 0)
    }
}

extension HealthCheck {
    /// Reads a check without its definition. The caller reads the `others` fields.
    private init(_ fields: RequestObject, defaultID: String?, others: [String]) throws(ConsulError) {
        try fields.allowOnly(others + ["ID", "CheckID", "Name", "Notes", "Status", "ServiceID"])
        self.init()
        (name, notes) = (try fields.string("Name") ?? "", try fields.string("Notes") ?? "")
        let (checkID, plainID) = (try fields.string("CheckID"), try fields.string("ID"))
        id = checkID ?? plainID ?? defaultID ?? name
        guard !id.isEmpty else { throw .badRequest("Missing check name") }
        status = try fields.status() ?? .critical
    }

    /// Reads a check whose status only further registrations change.
    init(catalog fields: RequestObject) throws(ConsulError) {
        let derived = ["Node", "ServiceName", "ServiceTags", "Type", "CreateIndex", "ModifyIndex"]
        try self.init(fields, defaultID: nil, others: ["Output"] + derived)
        (definition.kind, output) = (.manual, Self.truncated(try fields.string("Output") ?? ""))
    }

    /// Reads a check that Parley runs.
    init(agent fields: RequestObject, defaultID: String? = nil) throws(ConsulError) {
        try self.init(
            fields, defaultID: defaultID,
            others: [
                "TTL", "HTTP", "TCP", "Interval", "Timeout", "Method", "Header", "TLSSkipVerify",
                "DeregisterCriticalServiceAfter", "SuccessBeforePassing", "FailuresBeforeCritical",
                "DisableRedirects",
            ])
        switch try (
            fields.milliseconds("TTL"), fields.string("HTTP"), fields.string("TCP"),
            fields.milliseconds("Interval")
        ) {
        case (let ttl?, nil, nil, nil): (definition.kind, definition.interval) = (.ttl, ttl)
        case (nil, let url?, nil, let interval?):
            (definition.kind, definition.target, definition.interval) = (.http, url, interval)
        case (nil, nil, let address?, let interval?):
            (definition.kind, definition.target, definition.interval) = (.tcp, address, interval)
        default:
            throw .badRequest("Invalid check: it needs either a TTL, or an Interval with one of HTTP and TCP")
        }
        definition.timeout = try definition.isActive ? fields.milliseconds("Timeout") ?? 10_000 : 10_000
        definition.method = try fields.string("Method") ?? "GET"
        definition.headers = try fields.value("Header", "an object of arrays of strings", Self.headers) ?? []
        definition.skipsTLSVerification = try fields.flag("TLSSkipVerify")
        definition.successThreshold = max(1, Int(try fields.number("SuccessBeforePassing", upTo: 100) ?? 0))
        definition.failureThreshold = max(1, Int(try fields.number("FailuresBeforeCritical", upTo: 100) ?? 0))
        // Consul waits for a minute at least, so clients get away with times that are too short to start up.
        definition.deregisterAfter =
            try fields.milliseconds("DeregisterCriticalServiceAfter").map { max($0, 60_000) } ?? 0
    }

    private static func headers(_ value: JSONValue) -> [NamedValue]? {
        guard let members = value.members,
            members.allSatisfy({ $0.value.elements?.allSatisfy { $0.string != nil } == true })
        else { return nil }
        return members.flatMap { member in
            (member.value.elements ?? []).map { NamedValue(member.name, $0.string ?? "") }
        }
    }
}

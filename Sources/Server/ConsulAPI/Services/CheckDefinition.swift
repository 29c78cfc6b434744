// Reads the checks in registrations.

import JSON
import Primitives
import Store

extension RequestObject {
    /// Returns nil also for zero.
    fileprivate func milliseconds(_ name: String) throws(ConsulError) -> Int64? {
        try duration(name).flatMap { $0 == .zero ? nil : $0.milliseconds }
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

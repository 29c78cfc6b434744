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

    /// Reads a check that Parley runs for the host with the address `host`.
    init(
        agent fields: RequestObject, defaultID: String? = nil, host: String, isRemote: Bool = false,
        level: FormatLevel
    )
        throws(ConsulError)
    {
        try self.init(
            fields, defaultID: defaultID,
            others: [
                "TTL", "HTTP", "TCP", "GRPC", "Interval", "Timeout", "Method", "Header", "Body",
                "DisableRedirects", "TLSSkipVerify", "TLSServerName", "GRPCUseTLS", "TCPUseTLS",
                "DeregisterCriticalServiceAfter", "SuccessBeforePassing", "FailuresBeforeCritical",
            ])
        try definition.readKind(fields)
        if definition.isActive {
            definition.normalizeTarget(on: host, isRemote: isRemote)
            try definition.readOptions(fields)
            // Consul's default must not make plain HTTP checks impossible during an upgrade.
            if level < .extendedProbes { definition.options.followsRedirects = false }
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

extension CheckDefinition {
    fileprivate mutating func readKind(_ fields: RequestObject) throws(ConsulError) {
        var targetCount: Int = 0
        for (name, candidate) in [("HTTP", Kind.http), ("TCP", .tcp), ("GRPC", .grpc)] {
            guard let text = try fields.string(name) else { continue }
            kind = candidate
            target = text
            targetCount += 1
        }
        switch try (targetCount, fields.milliseconds("TTL"), fields.milliseconds("Interval")) {
        case (0, let period?, nil), (1, nil, let period?): interval = period
        default:
            throw .badRequest(
                "Invalid check: it needs either a TTL, or an Interval with one of HTTP, TCP and GRPC")
        }
    }

    /// Go's clients send targets that libcurl would reject or misread: fabio puts an IPv4 address in
    /// brackets, and Nomad gives the wildcard address on which it listens.
    fileprivate mutating func normalizeTarget(on host: String, isRemote: Bool) {
        var parts: CheckTarget.Parts = CheckTarget.Parts(of: self)
        let address: String = parts.address
        if HostAddress.published(address) == nil, !(address + parts.port).isEmpty {
            parts.address = host
        } else if isRemote, CheckTarget.isLoopback(address) {
            parts.address = host
        } else if !address.contains(":") {
            parts.host = address
        }
        target = parts.text
    }

    fileprivate mutating func readOptions(_ fields: RequestObject) throws(ConsulError) {
        options.serverName = try fields.string("TLSServerName") ?? ""
        if kind == .http {
            options.body = try fields.string("Body") ?? ""
            options.followsRedirects = try !fields.flag("DisableRedirects")
        } else {
            options.usesTLS = try fields.flag(kind == .grpc ? "GRPCUseTLS" : "TCPUseTLS")
        }
    }
}

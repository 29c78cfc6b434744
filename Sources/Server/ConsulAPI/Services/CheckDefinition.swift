// Reads the checks in registrations.

import HTTP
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
        try self.init(fields, defaultID: nil, others: ["Output", "Definition"] + derived)
        try definition.readExternal(fields.object("Definition"))
        (definition.kind, output) = (.manual, Self.truncated(try fields.string("Output") ?? ""))
    }

    /// Reads a check that Parley runs for the host with the address `host`.
    init(
        agent fields: RequestObject, defaultID: String? = nil, host: String, isRemote: Bool = false
    )
        throws(ConsulError)
    {
        try self.init(
            fields, defaultID: defaultID,
            others: [
                "TTL", "HTTP", "TCP", "GRPC", "Interval", "Timeout", "Method", "Header", "Body",
                "DisableRedirects", "TLSSkipVerify", "TLSServerName", "GRPCUseTLS", "TCPUseTLS",
                "DeregisterCriticalServiceAfter", "SuccessBeforePassing", "FailuresBeforeCritical",
                "FailuresBeforeWarning", "OutputMaxSize",
            ])
        guard
            try fields.number("OutputMaxSize").map({ $0 == 0 || $0 >= Store.Limits.checkOutputBytes })
                != false
        else {
            throw .unsupported("an OutputMaxSize below \(Store.Limits.checkOutputBytes)")
        }
        try definition.readKind(fields)
        try definition.readRequest(fields)
        try definition.readThresholds(fields)
        if definition.kind == .http { definition.moveCredentialsToHeader() }
        if definition.isActive {
            definition.normalizeTarget(on: host, isRemote: isRemote)
            try definition.readOptions(fields)
        }
        // Consul waits for a minute at least, so clients get away with times that are too short to start up.
        definition.deregisterAfter =
            try fields.milliseconds("DeregisterCriticalServiceAfter").map { max($0, 60_000) } ?? 0
    }
}

extension CheckDefinition {
    private static let defaultMilliseconds: Int64 = 10_000
    private static let maxThreshold: UInt64 = 100

    /// Reads the definition of a check that an outside program, such as consul-esm, runs.
    fileprivate mutating func readExternal(_ fields: RequestObject) throws(ConsulError) {
        guard !fields.isEmpty else { return }
        try fields.allowOnly([
            "HTTP", "TCP", "Method", "Header", "Body", "TLSServerName", "TLSSkipVerify", "Interval",
            "Timeout",
            "DeregisterCriticalServiceAfter",
        ])
        let url: String? = try fields.string("HTTP")
        let address: String? = try fields.string("TCP")
        guard url == nil || address == nil else { throw .badRequest("a Definition has either HTTP or TCP") }
        kind = url == nil ? .tcp : .http
        target = url ?? address ?? ""
        interval = try fields.milliseconds("Interval") ?? Self.defaultMilliseconds
        deregisterAfter = try fields.milliseconds("DeregisterCriticalServiceAfter") ?? 0
        try readRequest(fields)
        try readOptions(fields)
    }

    fileprivate mutating func readRequest(_ fields: RequestObject) throws(ConsulError) {
        let given: Int64? = try isActive ? fields.milliseconds("Timeout") : nil
        timeout = given ?? Self.defaultMilliseconds
        method = try fields.string("Method")?.uppercased() ?? "GET"
        headers = try fields.value("Header", "an object of arrays of strings", Self.headers) ?? []
        skipsTLSVerification = try fields.flag("TLSSkipVerify")
    }

    fileprivate mutating func readThresholds(_ fields: RequestObject) throws(ConsulError) {
        func count(_ name: String) throws(ConsulError) -> Int {
            Int(try fields.number(name, upTo: Self.maxThreshold) ?? 0)
        }
        successThreshold = max(1, try count("SuccessBeforePassing"))
        failureThreshold = max(1, try count("FailuresBeforeCritical"))
        let warning: Int = try count("FailuresBeforeWarning")
        guard warning <= failureThreshold else {
            throw .badRequest("FailuresBeforeWarning can't be higher than FailuresBeforeCritical")
        }
        if warning < failureThreshold { warningThreshold = warning }
    }

    /// Listings and a probe's output show the URL, but no header. As in Go, an explicit header wins.
    fileprivate mutating func moveCredentialsToHeader() {
        let parts: CheckTarget.Parts = CheckTarget.Parts(of: self)
        let authority: String = parts.host + parts.port
        guard let at = authority.lastIndex(of: "@"),
            var credentials = PercentEncoding.decode(Array(authority[..<at].utf8)[...])
        else { return }
        if !authority[..<at].contains(":") { credentials.append(UInt8(ascii: ":")) }
        target = parts.scheme + String(authority[at...].dropFirst()) + parts.path
        guard !headers.contains(where: { $0.name.lowercased() == "authorization" }) else { return }
        headers.append(NamedValue("Authorization", "Basic " + Base64.text(credentials)))
    }

    private static func headers(_ value: JSONValue) -> [NamedValue]? {
        guard let members = value.members,
            members.allSatisfy({ $0.value.elements?.allSatisfy { $0.string != nil } == true })
        else { return nil }
        return members.flatMap { member in
            (member.value.elements ?? []).map { NamedValue(member.name, $0.string ?? "") }
        }
    }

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

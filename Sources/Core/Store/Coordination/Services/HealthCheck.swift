import Primitives

/// The status of a check or an instance, from best to worst.
package enum HealthStatus: UInt8, StringEnumValue, Comparable {
    case passing = 1, warning, critical

    package var word: String {
        switch self {
        case .passing: "passing"
        case .warning: "warning"
        case .critical: "critical"
        }
    }

    package static func < (a: HealthStatus, b: HealthStatus) -> Bool { a.rawValue < b.rawValue }
}

/// The optional settings of a probe.
package struct ProbeOptions: FieldCodable, Equatable {
    package var body: String = ""
    package var followsRedirects: Bool = false
    /// Whether a TCP or gRPC check uses TLS. For HTTP, the URL decides.
    package var usesTLS: Bool = false
    /// The name for SNI and for verifying the certificate; empty for the target's host.
    package var serverName: String = ""

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&body)
        try f.hidden(&followsRedirects)
        try f.hidden(&usesTLS)
        try f.hidden(&serverName)
    }
}

/// How a check's status is determined. Durations are in milliseconds.
package struct CheckDefinition: FieldCodable, Equatable {
    package enum Kind: UInt8, StringEnumValue {
        /// Clients set the status, which becomes critical if they stop.
        case ttl = 1
        case http, tcp
        /// Clients set the status, which never expires.
        case manual
        case grpc
    }

    package var kind = Kind.ttl
    /// The URL of an HTTP check, the `host:port` of a TCP check, or a gRPC check's `host:port[/service]`.
    package var target = ""
    /// The time between probes, or the TTL.
    package var interval: Int64 = 10_000
    package var timeout: Int64 = 5_000
    package var method = "GET"
    package var headers: [NamedValue] = []
    package var skipsTLSVerification = false
    package var options: ProbeOptions = ProbeOptions()
    /// How many probes in a row must succeed, or fail, to change the status.
    package var successThreshold = 1, failureThreshold = 1
    /// How many failures in a row turn a passing check into a warning; zero for no such step.
    package var warningThreshold: Int = 0
    /// How long the check may be critical before its instance is removed; zero for no limit.
    package var deregisterAfter: Int64 = 0

    package init() {}

    /// Whether a node connects to the target.
    package var isActive: Bool { kind == .http || kind == .tcp || kind == .grpc }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&kind)
        try f.hidden(&target)
        try f.hidden(&interval)
        try f.hidden(&timeout)
        try f.hidden(&method)
        try f.hidden(&headers)
        try f.hidden(
            &skipsTLSVerification, extendedBy: &options, unless: ProbeOptions(), and: &warningThreshold,
            unless: 0)
        try f.hidden(&successThreshold)
        try f.hidden(&failureThreshold)
        try f.hidden(&deregisterAfter)
    }

    package var validationError: String? {
        let month: Int64 = 30 * 86_400_000
        guard 100...month ~= interval else { return "a check's TTL or interval must be 100 ms to 30 days" }
        guard 1...60_000 ~= timeout else { return "a check's timeout must be 1 ms to 60 s" }
        guard 0...month ~= deregisterAfter else { return "the time to deregistration must be 0 to 30 days" }
        guard 1...100 ~= successThreshold, 1...100 ~= failureThreshold else {
            return "a check's thresholds must be between 1 and 100"
        }
        if isActive, CheckTarget.host(of: self) == nil {
            if kind == .grpc { return "a gRPC check's target must be host:port or host:port/service" }
            return kind == .tcp
                ? "a TCP check's target must be host:port"
                : "an HTTP check's target must be an http or https URL in ASCII, without credentials"
        }
        guard options.serverName.isEmpty || CheckTarget.isHost(options.serverName),
            !options.serverName.contains(":")
        else { return "a check's TLS server name must be a host name" }
        guard options.body.isEmpty || method != "HEAD" else { return "a HEAD request can't have a body" }
        guard ["GET", "HEAD", "POST", "PUT", "OPTIONS"].contains(method) else {
            return "an HTTP check's method must be GET, HEAD, POST, PUT or OPTIONS"
        }
        guard headers.count <= 32,
            headers.allSatisfy({ ServiceName.isLabel($0.name) && $0.value.isPrintable })
        else { return "a check may have 32 headers, with plain names and no control characters" }
        return nil
    }
}

/// A health check of an instance, with its last recorded status.
package struct HealthCheck: FieldCodable, Equatable {
    package var id = "", name = "", notes = ""
    package var definition = CheckDefinition()
    package var status = HealthStatus.critical
    /// The explanation that came with the last change of status.
    package var output = ""
    /// Changes whenever a command sets the status, which voids the leader's verdicts in flight.
    package internal(set) var version: UInt64 = 0

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&id)
        try f.hidden(&name)
        try f.hidden(&notes)
        try f.hidden(&definition)
        try f.hidden(&status)
        try f.hidden(&output)
        try f.hidden(&version)
    }

    /// Why the check can't be registered; nil if it can.
    package var validationError: String? {
        Limits.isValidName(id) ? definition.validationError : "a check's id must have \(Limits.nameRule)"
    }

    /// Cuts text to ``Limits/checkOutputBytes``, between two code points.
    package static func truncated(_ text: String) -> String {
        guard text.utf8.count > Limits.checkOutputBytes else { return text }
        var bytes = Array(text.utf8.prefix(Limits.checkOutputBytes + 1))
        while let last = bytes.popLast(), last & 0xc0 == 0x80 {}
        return String(decoding: bytes, as: UTF8.self)
    }
}

/// The syntax of the addresses that checks connect to.
package enum CheckTarget {
    /// A target's text in pieces, which may still be invalid.
    package struct Parts {
        /// `http://` or `https://` for an HTTP check, and otherwise empty.
        package var scheme: String = ""
        /// Includes any brackets.
        package var host: String
        /// Includes the colon.
        package var port: String = ""
        package let path: String

        package init(of check: CheckDefinition) {
            if check.kind == .http {
                scheme = ["http://", "https://"].first(where: check.target.hasPrefix) ?? ""
            }
            let rest: Substring = check.target.dropFirst(scheme.count)
            let authority: Substring = rest.prefix { !"/?#".contains($0) }
            path = String(rest[authority.endIndex...])
            host = String(authority)
            if authority.last != "]", let colon = authority.lastIndex(of: ":") {
                host = String(authority[..<colon])
                port = String(authority[colon...])
            }
        }

        package var text: String { scheme + host + port + path }

        /// The host without brackets. Setting it adds them for an IPv6 address.
        package var address: String {
            get { host.first == "[" && host.last == "]" ? String(host.dropFirst().dropLast()) : host }
            set { host = newValue.contains(":") ? "[\(newValue)]" : newValue }
        }
    }

    /// Returns the host of an active check; nil if its target is malformed.
    package static func host(of check: CheckDefinition) -> String? {
        guard check.target.utf8.count <= 2_048, check.target.utf8.allSatisfy({ 33...126 ~= $0 }) else {
            return nil
        }
        let parts: Parts = Parts(of: check)
        let hasPort: Bool = !parts.port.hasPrefix(":+") && UInt16(parts.port.dropFirst()) ?? 0 > 0
        let isComplete: Bool =
            check.kind == .http
            ? !parts.scheme.isEmpty && (hasPort || parts.port.isEmpty)
            : hasPort && (parts.path.isEmpty || check.kind == .grpc && parts.path.first == "/")
        let host: String = parts.address
        return isComplete && isHost(host) && host.contains(":") == (host != parts.host) ? host : nil
    }

    /// Returns whether a host stands for the machine that connects to it.
    package static func isLoopback(_ host: String) -> Bool {
        ["localhost", "localhost.", "::1"].contains(ServiceName.folded(host))
            || host.hasPrefix("127.") && isIPv4(host[...])
    }

    /// Returns whether text is a host name or an IP address.
    static func isHost(_ text: String) -> Bool {
        guard 1...253 ~= text.utf8.count, text.utf8.allSatisfy({ $0 < 128 }) else { return false }
        if text.contains(":") { return isIPv6(text) }
        // Only digits and dots make no host name (RFC 1123, section 2.1).
        if text.allSatisfy({ $0 == "." || $0.isNumber }) { return isIPv4(text[...]) }
        return text.first != "." && !text.contains("..")
            && text.split(separator: ".").allSatisfy { $0.count <= 63 && $0.first != "-" }
            && text.allSatisfy { $0.isLetter || $0.isNumber || "-_.".contains($0) }
    }

    /// Leading zeros are refused, because some programs read them as octal.
    private static func isIPv4(_ text: Substring) -> Bool {
        let parts = text.split(separator: ".", omittingEmptySubsequences: false)
        return parts.count == 4 && parts.allSatisfy { part in UInt8(part).map { String($0) == part } == true }
    }

    private static func isIPv6(_ text: String) -> Bool {
        let halves = text.split(separator: "::", omittingEmptySubsequences: false)
        var groups: [Substring] = halves.flatMap {
            $0.split(separator: ":", omittingEmptySubsequences: $0.isEmpty)
        }
        if text.last != ":", let last = groups.last, isIPv4(last) { groups = groups.dropLast() + ["0", "0"] }
        guard groups.allSatisfy({ 1...4 ~= $0.count && $0.allSatisfy(\.isHexDigit) }) else { return false }
        return halves.count == 1 ? groups.count == 8 : halves.count == 2 && groups.count < 8
    }
}

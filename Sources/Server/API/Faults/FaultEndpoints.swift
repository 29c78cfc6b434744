// Fault injection routes.

import HTTP
import JSON
import Messaging
import Primitives
import Store

extension RouteEntry {
    static let faults: [RouteEntry] = [
        fault("listFaults", .get, "/faults", .read(.cluster)) { _, _ in
            .list
        }
        .errors(.featureDisabled),
        fault("setLinkFault", .put, "/faults/links/{from}/{to}", .admin(.cluster), [.ttl, .timeout]) {
            api, request throws(Problem) in
            try api.linkFault(request)
        }
        .unlogged()
        .readingBody()
        .parameter(.ttl, .init(.duration(1...600_000)))
        .errors(.badJSON, .invalid, .featureDisabled, .memberNotFound, .tooManyFaults),
        fault("partition", .post, "/faults/partition", .admin(.cluster), [.ttl, .timeout]) {
            api, request throws(Problem) in
            try api.partition(request)
        }
        .unlogged()
        .readingBody()
        .parameter(.ttl, .init(.duration(1...600_000)))
        .errors(.badJSON, .invalid, .featureDisabled, .memberNotFound, .tooManyFaults),
        fault("pauseNode", .post, "/faults/nodes/{node}/pause", .admin(.cluster), [.for, .timeout]) {
            api, request throws(Problem) in
            let duration: Instant.TimeAmount = try api.requiredDuration(
                .for, request, atMost: FaultTable.maxPause)
            return .pause(try request.name("node name"), duration)
        }
        .unlogged()
        .errors(.featureDisabled, .memberNotFound, .invalid, .tooManyFaults),
        fault("slowDisk", .post, "/faults/nodes/{node}/disk", .admin(.cluster), [.delay, .ttl, .timeout]) {
            api, request throws(Problem) in
            let delay: Instant.TimeAmount = try api.requiredDuration(
                .delay, request, atMost: FaultDelay.limit)
            return .slowDisk(try request.name("node name"), delay, ttl: try api.ttl(request, nil))
        }
        .unlogged()
        .parameter(.ttl, .init(.duration(1...600_000), .requiredButUndeclared))
        .parameter(.delay, .init(.duration(1...10_000), .requiredButUndeclared))
        .errors(.featureDisabled, .memberNotFound, .invalid, .tooManyFaults),
        fault("healFaults", .delete, "/faults", .admin(.cluster), [.timeout]) { _, _ in
            .heal(nil)
        }
        .unlogged()
        .errors(.featureDisabled),
        fault("healFault", .delete, "/faults/{id}", .admin(.cluster), [.timeout]) {
            _, request throws(Problem) in
            .heal(try request.name("fault id"))
        }
        .unlogged()
        .errors(.featureDisabled, .faultNotFound),
    ]
    .scope(.cluster)

    private static func fault(
        _ name: String, _ method: HTTP.Method, _ pattern: String, _ authorization: RouteAuthorization,
        _ parameters: [Parameter] = [],
        _ action: @escaping @Sendable (HTTPAPI, RequestContext) throws(Problem) -> FaultPlan.Action
    ) -> RouteEntry {
        RouteEntry(name, method, pattern, authorization, parameters) { api, request throws(Problem) in
            // A change completes within two seconds, so `timeout` is only validated.
            _ = try api.timeout(request.parameters)
            return .fault(FaultPlan(action: try action(api, request), traits: request.traits))
        }
    }
}

extension HTTPAPI {
    fileprivate func linkFault(_ request: RequestContext) throws(Problem) -> FaultPlan.Action {
        let from = try request.name("sender name")
        let to = try request.secondName("recipient name")
        guard from != to || from == "*" else {
            throw Problem.invalid(
                "to", "must differ from the sender, because a node has no link to itself")
        }
        try expectJSON(request.http)
        var fields = LinkFields()
        do {
            try fields.read(request.http.body)
        } catch { throw Problem(reading: error, in: request.http.body) }
        guard fields.effect.hasEffect else {
            throw Problem.invalid(
                "drop", "or another effect is required: set drop, delay_ms, duplicate, reorder or block"
            )
        }
        return .link(
            from: from, to: to, fields.effect, hasSeed: fields.hasSeed, ttl: try ttl(request, fields.ttl))
    }

    fileprivate func partition(_ request: RequestContext) throws(Problem) -> FaultPlan.Action {
        try expectJSON(request.http)
        var fields = PartitionFields()
        do {
            try fields.read(request.http.body)
        } catch { throw Problem(reading: error, in: request.http.body) }
        let ttl = try ttl(request, fields.ttl)
        if let from = fields.from, let to = fields.to {
            guard fields.groups == nil, fields.bridge == nil else {
                throw Problem.invalid("groups", "cannot be combined with from and to")
            }
            guard let both = from.first(where: to.contains) else {
                return .oneWay(from: from, to: to, ttl: ttl)
            }
            throw Problem.invalid("to", "names '\(readable(both.utf8))', which is also in from")
        }
        guard fields.from == nil, fields.to == nil else {
            throw Problem.invalid(
                fields.from == nil ? "from" : "to", "is missing: a one-way partition needs from and to")
        }
        guard let groups = fields.groups else { throw Problem.invalid("groups", "is missing") }
        var seen: Set<String> = []
        for name in groups.joined() where !seen.insert(name).inserted {
            throw Problem.invalid("groups", "names '\(readable(name.utf8))' twice")
        }
        for name in fields.bridge ?? [] where !seen.insert(name).inserted {
            throw Problem.invalid("bridge", "names '\(readable(name.utf8))', which is already listed")
        }
        return .groups(groups, bridge: fields.bridge ?? [], ttl: ttl)
    }

    /// Returns the fault's TTL, from the query or the body.
    fileprivate func ttl(_ request: RequestContext, _ value: Instant.TimeAmount?) throws(Problem)
        -> Instant.TimeAmount
    {
        guard let value else { return try requiredDuration(.ttl, request, atMost: FaultTable.maxDuration) }
        guard request.parameters[.ttl] == nil else {
            throw Problem(.badRequest, "ttl is given twice, in the query and in the body")
                .with("parameter", .text("ttl"))
        }
        return try bounded(value, "ttl", FaultTable.maxDuration)
    }

    fileprivate func requiredDuration(
        _ name: Parameter, _ request: RequestContext, atMost maximum: Instant.TimeAmount
    ) throws(Problem) -> Instant.TimeAmount {
        let any = Instant.TimeAmount(nanoseconds: .max)
        guard let duration = try request.parameters.duration(name, maximum: any, orZero: false) else {
            throw Problem.invalid(
                name.rawValue,
                "is required for every fault; the maximum is \(maximum.milliseconds / 1000)s")
        }
        return try bounded(duration, name.rawValue, maximum)
    }

    private func bounded(
        _ duration: Instant.TimeAmount, _ name: String, _ maximum: Instant.TimeAmount
    ) throws(Problem) -> Instant.TimeAmount {
        guard duration > .zero, duration <= maximum else {
            throw Problem.invalid(
                name, "must be greater than zero and at most \(maximum.milliseconds / 1000)s")
        }
        return duration
    }
}

/// Parses a duration in a body: `"60s"`, or a number of seconds.
private func parseDuration(_ reader: inout JSONReader, named name: String) throws -> Instant.TimeAmount {
    let text = try reader.peek() == .string ? try reader.bytes() : Array("\(try reader.uint64())".utf8)
    guard let duration = parseDuration(text) else {
        throw Problem(
            .badDuration, "\(name) must be a duration such as 250ms, 30s or 5m, not '\(readable(text))'"
        ).with("parameter", .text(name))
    }
    return duration
}

/// The JSON fields of a link fault.
private struct LinkFields {
    var effect = LinkEffect()
    var hasSeed = false
    var ttl: Instant.TimeAmount?

    private static let names = ["drop", "delay_ms", "duplicate", "reorder", "block", "seed", "ttl"]

    mutating func read(_ json: [UInt8]) throws {
        var reader = try JSONReader(json)
        try reader.beginObject()
        while let name = try reader.nextField() {
            switch name {
            case "drop": effect.drop = try Self.probability(&reader, name)
            case "duplicate": effect.duplicate = try Self.probability(&reader, name)
            case "reorder": effect.reorder = try Self.probability(&reader, name)
            case "block": effect.blocks = try reader.bool()
            case "delay_ms": effect.delay = try Self.delay(&reader)
            case "seed":
                effect.seed = try reader.uint64()
                guard effect.seed < 1 << 53 else { throw Problem.invalid(name, "must be below 2^53") }
                hasSeed = true
            case "ttl": ttl = try parseDuration(&reader, named: name)
            default: throw Problem.unknownMember(name, among: Self.names)
            }
        }
        try reader.finish()
    }

    private static func probability(_ reader: inout JSONReader, _ name: String) throws -> Double {
        let probability = try reader.double()
        guard (0...1).contains(probability) else {
            throw Problem.invalid(name, "must be a probability from 0 to 1")
        }
        return probability
    }

    /// Parses `{"min":20,"max":200,"dist":"uniform"}`, or a single number for a fixed delay.
    private static func delay(_ reader: inout JSONReader) throws -> FaultDelay? {
        guard try reader.peek() == .object else {
            let both = try milliseconds(&reader, "delay_ms")
            return both == .zero ? nil : FaultDelay(minimum: both, maximum: both)
        }
        var bounds: [String: Instant.TimeAmount] = [:]
        var distribution = FaultDelay.Distribution.uniform
        try reader.beginObject()
        while let name = try reader.nextField() {
            switch name {
            case "min", "max": bounds[name] = try milliseconds(&reader, "delay_ms.\(name)")
            case "dist":
                guard let known = FaultDelay.Distribution(rawValue: try reader.string()) else {
                    throw Problem.invalid("delay_ms.dist", "must be uniform, normal or pareto")
                }
                distribution = known
            default: throw Problem.unknownMember(name, under: "delay_ms.", among: ["min", "max", "dist"])
            }
        }
        guard let maximum = bounds["max"] ?? bounds["min"] else {
            throw Problem.invalid("delay_ms.max", "is missing")
        }
        let minimum = bounds["min"] ?? .zero
        guard minimum <= maximum else { throw Problem.invalid("delay_ms.min", "is greater than max") }
        return maximum == .zero
            ? nil : FaultDelay(minimum: minimum, maximum: maximum, distribution: distribution)
    }

    private static func milliseconds(_ reader: inout JSONReader, _ name: String) throws -> Instant.TimeAmount
    {
        let number = try reader.double()
        let maximum = FaultDelay.limit.milliseconds
        guard number >= 0, number <= Double(maximum) else {
            throw Problem.invalid(name, "must be from 0 to \(maximum)")
        }
        return Instant.TimeAmount(nanoseconds: Int64(number * 1e6))
    }
}

/// The JSON fields of a partition.
private struct PartitionFields {
    var groups: [[String]]?
    var bridge: [String]?
    var from: [String]?
    var to: [String]?
    var ttl: Instant.TimeAmount?

    mutating func read(_ json: [UInt8]) throws {
        var reader = try JSONReader(json)
        try reader.beginObject()
        while let name = try reader.nextField() {
            switch name {
            case "groups":
                var groups: [[String]] = []
                try reader.beginArray()
                while try reader.nextElement() {
                    groups.append(try Self.names(&reader, name))
                    guard groups.count <= Partition.maxNodes else {
                        throw Problem.invalid(name, "has too many entries")
                    }
                }
                guard !groups.isEmpty else { throw Problem.invalid(name, "must not be empty") }
                self.groups = groups
            case "bridge": bridge = try Self.names(&reader, name, allowsEmpty: true)
            case "from": from = try Self.names(&reader, name)
            case "to": to = try Self.names(&reader, name)
            case "ttl": ttl = try parseDuration(&reader, named: name)
            default: throw Problem.unknownMember(name, among: ["groups", "bridge", "from", "to", "ttl"])
            }
        }
        try reader.finish()
    }

    private static func name(_ reader: inout JSONReader, _ field: String) throws -> String {
        let name = try reader.string()
        guard name.utf8.count <= 64 else {
            throw Problem.invalid(field, "has a node name longer than 64 bytes")
        }
        return name
    }

    private static func names(
        _ reader: inout JSONReader, _ field: String, allowsEmpty: Bool = false
    ) throws -> [String] {
        guard try reader.peek() == .array else { return [try name(&reader, field)] }
        var names: [String] = []
        try reader.beginArray()
        while try reader.nextElement() {
            names.append(try name(&reader, field))
            guard names.count <= Partition.maxNodes else {
                throw Problem.invalid(field, "names too many nodes")
            }
        }
        guard allowsEmpty || !names.isEmpty else { throw Problem.invalid(field, "has a group without nodes") }
        return names
    }
}

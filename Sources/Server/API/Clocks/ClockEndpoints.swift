// Clock routes.

public import Clocks
public import HTTP
import JSON
import Primitives
import Store

extension RouteEntry {
    static let clocks: [RouteEntry] = [
        local("clock", .get, "/clock", .read(.cluster), view: .clock(.read)),
        local("clockNow", .get, "/clock/now", .read(.cluster), [.uncertainty]) { _, request throws(Problem) in
            .clock(.now(uncertainty: try request.parameters.flag(.uncertainty)))
        },
        local("clockSkew", .get, "/clock/skew", .read(.cluster), view: .clock(.skew)),
        local("tickClock", .post, "/clock/tick", .write(.cluster), [.timeout], view: .clock(.tick))
            .unlogged(),
        local("observeClock", .post, "/clock/observe", .write(.cluster), [.timeout]) {
            api, request throws(Problem) in
            .clock(try api.observation(request))
        }
        .unlogged()
        .readingBody()
        .errors(.badJSON, .invalid),
        RouteEntry("compareClocks", .post, "/clock/compare", .authenticated, [.timeout]) {
            api, request throws(Problem) in
            .response(try api.compareClocks(request))
        }
        .unlogged()
        .readingBody()
        .errors(.badJSON, .invalid),
    ]
    .scope(.cluster)
}

extension HTTPAPI {
    fileprivate func observation(_ request: RequestContext) throws(Problem) -> ClockQuery {
        try expectJSON(request.http)
        var fields = StampFields()
        do {
            var reader = try JSONReader(request.http.body)
            try fields.read(&reader)
            try reader.finish()
        } catch { throw Problem(reading: error, in: request.http.body) }
        return .observe(try fields.stamp(named: nil))
    }

    /// Compares two timestamps from the request body without reading any clock.
    fileprivate func compareClocks(_ request: RequestContext) throws(Problem) -> HTTP.Response {
        // Validate the `timeout` parameter but ignore its value, because the comparison never waits.
        _ = try timeout(request.parameters)
        try expectJSON(request.http)
        var stamps: [String: StampFields] = [:]
        do {
            var reader = try JSONReader(request.http.body)
            try reader.beginObject()
            while let name = try reader.nextField() {
                guard name == "a" || name == "b" else {
                    throw Problem(
                        .unknownParameter,
                        """
                        unknown JSON member \(readable(name.utf8)); a comparison has only the members a and b
                        """
                    ).with("parameter", .text(readable(name.utf8)))
                }
                try stamps[name, default: StampFields()].read(&reader, under: name + ".")
            }
            try reader.finish()
        } catch { throw Problem(reading: error, in: request.http.body) }
        guard let first = stamps["a"], let second = stamps["b"] else {
            throw StampFields.missing(stamps["a"] == nil ? "a" : "b")
        }
        guard let (order, kind) = try first.stamp(named: "a").compared(with: second.stamp(named: "b")) else {
            throw Problem(.invalid, "the timestamps a and b have no clock in common")
                .with("errors", .errors([.init(field: "b", message: "has no clock in common with a")]))
        }
        return document(request) { json in
            json.beginObject()
            json.field("order", order.rawValue)
            json.field("by", kind.rawValue)
            json.endObject()
        }
    }
}

// MARK: - The Parley-Clock header

extension HTTPAPI {
    /// The result of parsing a request's `Parley-Clock` header.
    public enum ClockHeader: Sendable {
        /// The header is absent.
        case none
        /// The header's timestamp.
        case time(HybridTime)
        /// The header is invalid; the payload is the error response.
        case malformed(HTTP.Response)
    }

    /// Parses `Parley-Clock`, the client's hybrid logical time when it sent the request.
    public func clock(of request: HTTP.Request) -> ClockHeader {
        // Fast path: almost no request has this header.
        guard let text = request.field("parley-clock") else { return .none }
        if request.fields(named: "parley-clock").count == 1, let time = HybridTime(Array(text)) {
            return .time(time)
        }
        var traits = RequestTraits()
        traits.read(from: request)
        let problem = Problem(
            .badRequest,
            """
            Parley-Clock must be a single timestamp such as 2026-11-22T10:52:33.120Z/0003, not \
            '\(readable(text))'
            """
        ).with("header", .text("Parley-Clock"))
        return .malformed(earlyResponse(problem, traits: traits))
    }

    /// Adds the node's hybrid logical time to the response.
    public func add(_ time: HybridTime, to response: inout HTTP.Response) {
        response.addField("Parley-Clock", time.text)
    }

    /// Returns the response to a request whose timestamp was rejected. The request had no effect.
    public func reject(
        _ request: HTTP.Request, _ rejection: ClockError, context: ResponseContext
    ) -> HTTP.Response {
        var traits = RequestTraits()
        traits.read(from: request)
        return problem(
            Self.problem(rejection).with("header", .text("Parley-Clock")), traits: traits, context: context)
    }
}

/// The JSON fields of a timestamp.
private struct StampFields {
    private var lamport: UInt64?
    private var hybrid: HybridTime?
    private var vector: VectorTime?

    mutating func read(_ reader: inout JSONReader, under path: String = "") throws {
        try reader.beginObject()
        while let name = try reader.nextField() {
            switch name {
            case "lamport": lamport = try reader.uint64()
            case "hlc":
                let text = try reader.bytes()
                guard let time = HybridTime(text) else {
                    throw Problem.invalid(
                        path + "hlc",
                        "must look like 2026-11-22T10:52:33.120Z/0003, not '\(readable(text))'")
                }
                hybrid = time
            case "vector": vector = try Self.vector(&reader)
            default: throw Problem.unknownMember(name, under: path, among: ["lamport", "hlc", "vector"])
            }
        }
    }

    private static func vector(_ reader: inout JSONReader) throws -> VectorTime {
        var counts: [String: UInt64] = [:]
        try reader.beginObject()
        while let name = try reader.nextField() {
            guard (1...256).contains(name.utf8.count) else {
                throw Problem.invalid("vector", "has a process name that is empty or longer than 256 bytes")
            }
            counts[name] = try reader.uint64()
            guard counts.count <= VectorTime.maxProcesses else { throw tooMany }
        }
        guard let vector = VectorTime(counts) else { throw tooMany }
        return vector
    }

    /// Returns the parsed timestamp. `name` is the enclosing JSON member, if any.
    func stamp(named name: String?) throws(Problem) -> Stamp {
        let stamp = Stamp(lamport: lamport, hybrid: hybrid, vector: vector)
        guard stamp != Stamp() else { throw Self.missing(name.map { "\($0).lamport" } ?? "lamport") }
        return stamp
    }

    static func missing(_ field: String) -> Problem {
        .invalid(field, "is missing: a timestamp needs at least one of lamport, hlc and vector")
    }

    private static var tooMany: Problem {
        .invalid("vector", "names more than \(VectorTime.maxProcesses) processes")
    }
}

extension HybridTime {
    /// Parses the format of ``text``; returns nil for anything else.
    init?(_ text: [UInt8]) {
        guard text.count == 29, text[24] == UInt8(ascii: "/"), let wall = parseTimestamp(Array(text[..<24])),
            let counter = UInt16(String(decoding: text[25...], as: UTF8.self), radix: 16)
        else { return nil }
        self.init(wall, counter)
        guard self.text.utf8.elementsEqual(text) else { return nil }
    }
}

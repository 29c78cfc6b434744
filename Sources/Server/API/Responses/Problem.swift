// Request errors and their wire format: `application/problem+json` (RFC 9457), or one line of text for
// clients that prefer text.

public import HTTP
import JSON
import Primitives

/// A request error, with a description for people and structured fields for programs.
public struct Problem: Error, Sendable {
    /// The value of an additional, error-specific JSON field (an RFC 9457 extension member).
    public enum Member: Sendable, Equatable {
        /// A string.
        case text(String)
        /// An integer.
        case number(UInt64)
        /// Bytes, written as a string if they are valid UTF-8, and otherwise as Base64 under `…_b64`.
        case bytes([UInt8])
        /// Validation errors, by field.
        case errors([FieldError])
        /// Already encoded JSON.
        case json([UInt8])
    }

    /// A validation error for one request field.
    public struct FieldError: Sendable, Equatable {
        /// The field's name or path.
        public let field: String
        package let message: String
        /// Creates a field error.
        public init(field: String, message: String) {
            self.field = field
            self.message = message
        }
    }

    /// The error code.
    public var code: ProblemCode
    /// A one-sentence description of this specific error.
    public var detail: String
    /// The additional, error-specific JSON fields (RFC 9457 extension members), in output order.
    public var members: [(name: String, value: Member)] = []
    /// The `Retry-After` value in seconds, at least 1.
    public var retryAfter: Int?
    /// The methods that the path supports, for `Allow`.
    public var allow: String?
    /// Whether the connection must be closed after the response.
    public var closesConnection = false

    /// Creates an error. `detail` defaults to the code's general cause from the error catalogue.
    public init(_ code: ProblemCode, _ detail: String? = nil) {
        self.code = code
        self.detail = detail ?? code.entry.cause
        if code.status == 503 || code.status == 504 || code.status == 429 { retryAfter = 1 }
    }

    /// Returns a validation error. `message` continues a sentence that starts with the field's name.
    static func invalid(_ field: String, _ message: String) -> Problem {
        Problem(.invalid, "\(field.isEmpty ? "the body" : field) \(message)")
            .with("errors", .errors([FieldError(field: field, message: message)]))
    }

    /// Returns the error for a JSON field that is not in `names`. `path` is the enclosing object's path, with
    /// a trailing dot.
    static func unknownMember(_ name: String, under path: String = "", among names: [String]) -> Problem {
        let shown = readable((path + name).utf8)
        let problem = Problem(
            .unknownParameter,
            "unknown member \(shown); the valid members are \(names.joined(separator: ", "))"
        ).with("parameter", .text(shown))
        guard let suggestion = closestMatch(to: name, among: names) else { return problem }
        return problem.with("nearest", .text(suggestion))
    }

    /// Returns this error with one more JSON field.
    public consuming func with(_ name: String, _ value: Member) -> Problem {
        members.append((name, value))
        return self
    }
}

extension HTTP.Response {
    /// The response's error code, if it is an error.
    public var problem: ProblemCode? {
        get { tag == 0 ? nil : ProblemCode(rawValue: tag - 1) }
        set { tag = newValue.map { $0.rawValue + 1 } ?? 0 }
    }
}

extension HTTPAPI {
    /// Renders the error response for a code. Adds the field `leader_url` for `not_leader`, and `lag_ms` for
    /// `too_stale`.
    public func problem(
        _ code: ProblemCode, detail: String? = nil, traits: RequestTraits = RequestTraits(),
        context: ResponseContext
    ) -> HTTP.Response {
        problem(Problem(code, detail), traits: traits, context: context)
    }

    /// Renders an error as an HTTP response.
    public func problem(
        _ problem: Problem, traits: RequestTraits = RequestTraits(), context: ResponseContext
    ) -> HTTP.Response {
        var problem = problem
        if problem.code == .notLeader, let url = context.leader?.url {
            problem = problem.with("leader_url", .text(url))
        }
        if problem.code == .tooStale, let lag = context.lagMilliseconds {
            problem = problem.with("lag_ms", .number(UInt64(max(0, lag))))
        }
        var response = baseResponse(problem, traits: traits, context: context)
        addStandardHeaders(to: &response, revision: context.revision, traits: traits, context: context)
        if let requestID = context.requestID {
            response.setField("Parley-Request-Id", requestID.description)
        }
        return response
    }

    /// Renders an error that was found while parsing the request, before the node's state is available.
    /// ``complete(_:context:)`` adds the revision and request ID later.
    func earlyResponse(_ problem: Problem, traits: RequestTraits) -> HTTP.Response {
        var response = baseResponse(problem, traits: traits, context: nil)
        addCORSHeaders(to: &response, traits: traits)
        return response
    }

    private func baseResponse(
        _ problem: Problem, traits: RequestTraits, context: ResponseContext?
    ) -> HTTP.Response {
        let entry = problem.code.entry
        if traits.flags.contains(.events), var stream = errorEventStream(problem, context) {
            stream.problem = problem.code
            return stream
        }
        var response = HTTP.Response(status: entry.status)
        response.problem = problem.code
        if traits.flags.contains(.wantsText) {
            let line = String(problem.detail.map { $0.isNewline ? " " : $0 })
            response.body = Array("error: \(entry.name): \(line)\n".utf8)
            response.addField("Content-Type", "text/plain; charset=utf-8" as StaticString)
        } else {
            response.body = document(problem, traits: traits, context: context)
            response.addField("Content-Type", "application/problem+json" as StaticString)
        }
        response.addField("X-Content-Type-Options", "nosniff" as StaticString)
        response.addField("Cache-Control", "no-store" as StaticString)
        if let seconds = problem.retryAfter { response.setField("Retry-After", max(1, seconds)) }
        if let allow = problem.allow { response.setField("Allow", allow) }
        if entry.code == .unauthenticated {
            // Send each authentication scheme in its own header, because browsers and Java's HttpClient read
            // only the first scheme in a header line.
            response.addField("WWW-Authenticate", "Bearer realm=\"parley\"" as StaticString)
            if !traits.flags.contains(.isFromScript) {
                response.addField("WWW-Authenticate", "Basic realm=\"parley\"" as StaticString)
            }
        }
        if entry.code == .unsupportedMediaType {
            response.addField("Accept-Encoding", "identity" as StaticString)
        }
        response.closes = problem.closesConnection
        return response
    }

    private func document(
        _ problem: Problem, traits: RequestTraits, context: ResponseContext?
    ) -> [UInt8] {
        var json = JSONWriter(pretty: traits.flags.contains(.pretty))
        write(problem, context: context, to: &json)
        json.lineEnd()
        return json.take()
    }

    /// Writes a problem as a JSON object, for a response body or the `error` member of a stream line.
    func write(_ problem: Problem, context: ResponseContext?, to json: inout JSONWriter) {
        let entry = problem.code.entry
        json.beginObject()
        json.field("type", "/problems/\(entry.name)")
        json.field("code", entry.name)
        json.field("title", entry.title)
        json.field("status", entry.status)
        json.field("detail", problem.detail)
        if let requestID = context?.requestID {
            json.field("instance", "\(settings.pathPrefix ?? "")/requests/\(requestID)")
        }
        json.field("applied", entry.applied.rawValue)
        json.field("retry", entry.retry.rawValue)
        for (name, value) in problem.members {
            switch value {
            case .text(let text): json.field(name, text)
            case .number(let number): json.field(name, number)
            case .bytes(let bytes): json.bytesField(name, bytes)
            case .errors(let errors):
                json.name(name)
                json.beginArray()
                for error in errors {
                    json.beginObject()
                    json.field("field", error.field)
                    json.field("message", error.message)
                    json.endObject()
                }
                json.endArray()
            case .json(let bytes):
                json.name(name)
                json.raw(bytes)
            }
        }
        json.field("node", settings.nodeName)
        if let leader = context?.leader { json.field("leader", leader.name) }
        if let context, context.term > .zero { json.field("term", context.term.rawValue) }
        json.endObject()
    }
}

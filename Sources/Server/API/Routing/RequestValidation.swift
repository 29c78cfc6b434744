// Checks that run before a route's handler. They validate the request's origin, and reject headers that
// would otherwise be silently ignored.

import HTTP
import Primitives

/// The allowed CORS origins.
struct OriginRules: Sendable {
    private let corsOrigins: [String]

    init(_ settings: HTTPAPI.Settings) { corsOrigins = settings.corsOrigins.map { $0.lowercased() } }

    /// Rejects cross-site requests that change state. If CORS allows the request's origin, records that
    /// origin in `traits`.
    func check(_ request: HTTP.Request, traits: inout RequestTraits) throws(Problem) {
        if let origin = request.field("origin") {
            let text = String(decoding: origin, as: UTF8.self)
            if isListed(text) { traits.allowedOrigin = text }
        }
        if !request.method.isSafe { try rejectCrossSite(request) }
    }

    /// Rejects a request that a page of another site has sent, unless `--cors-origin` allows that site.
    func rejectCrossSite(_ request: HTTP.Request) throws(Problem) {
        if let origin = request.field("origin") { return try check(origin: origin, of: request) }
        // Browsers send no `Origin` for images, frames and links, so fall back to `Sec-Fetch-Site`.
        let site = request.field("sec-fetch-site")
        guard site != nil || request.method.isSafe && Self.isFromBrowser(request) else { return }
        if let site, site.elementsEqual("same-origin".utf8) || site.elementsEqual("none".utf8) { return }
        // Over plain HTTP, browsers send no `Sec-Fetch-Site`, so fall back to `Referer`. A page can suppress
        // that header, so its absence does not prove a same-site request.
        if let referer = request.field("referer") {
            let parts = referer.split(separator: UInt8(ascii: "/"), omittingEmptySubsequences: false)
            let origin = referer[..<(parts.count > 2 ? parts[2].endIndex : referer.endIndex)]
            // After a redirect through another site, the Referer may still name this node. Trust a
            // same-origin Referer only if there is no Sec-Fetch-Site header.
            if site == nil { return try check(origin: origin, of: request) }
            if isListed(String(decoding: origin, as: UTF8.self)) { return }
        }
        guard corsOrigins.contains("*") else {
            throw Problem(
                .originDenied, "state-changing requests from pages of other or unknown sites are not allowed")
        }
    }

    private func check(origin: ArraySlice<UInt8>, of request: HTTP.Request) throws(Problem) {
        let text = String(decoding: origin, as: UTF8.self)
        guard isListed(text) || isSame(text, as: request.authority) else {
            throw Problem(
                .originDenied, "state-changing requests from pages of \(readable(origin)) are not allowed")
        }
    }

    private func isListed(_ origin: String) -> Bool {
        corsOrigins.contains(origin.lowercased()) || corsOrigins.contains("*")
    }

    /// Whether a browser sent the request. PowerShell's `User-Agent` also starts with Mozilla, but PowerShell
    /// sends no `Accept-Language`.
    private static func isFromBrowser(_ request: HTTP.Request) -> Bool {
        request.field("user-agent")?.starts(with: "Mozilla/".utf8) == true
            && request.field("accept-language") != nil
    }

    private func isSame(_ origin: String, as authority: ArraySlice<UInt8>) -> Bool {
        guard let scheme = origin.firstRange(of: "://") else { return false }
        guard origin[..<scheme.lowerBound] == "http" || origin[..<scheme.lowerBound] == "https" else {
            return false
        }
        return origin[scheme.upperBound...].lowercased()
            == String(decoding: authority, as: UTF8.self).lowercased()
    }
}

extension RequestTraits {
    /// Reads the response preferences from the request's method and headers.
    mutating func read(from request: HTTP.Request) {
        if request.method == .head { flags.insert(.isHead) }
        guard let accept = request.field("accept"), accept.count > 3 else { return }
        let accepted = AcceptedTypes(of: request)
        if request.method == .get, accepted.prefers("text/event-stream", over: "application/x-ndjson") {
            flags.insert(.events)
        }
        if accepted.prefers("text/plain", over: "application/json") { flags.insert(.wantsText) }
        if accepted.prefers("application/x-ndjson", over: "application/json") { flags.insert(.lines) }
        readDestination(of: request)
    }

    /// Records whether a script in a web page sent the request.
    mutating func readDestination(of request: HTTP.Request) {
        if request.field("sec-fetch-dest")?.elementsEqual("empty".utf8) == true {
            flags.insert(.isFromScript)
        }
    }
}

extension HTTPAPI {
    /// Parses the query parameters, and rejects any parameter or header that the route would otherwise
    /// silently ignore.
    func accept(
        _ request: HTTP.Request, on route: RouteEntry, traits: inout RequestTraits
    ) throws(Problem) -> Parameters {
        let isIgnored: Bool = !request.query.isEmpty && WebUI.isSignOnRedirect(request, on: route)
        var parameters = try Parameters(isIgnored ? [] : request.query, of: route)
        if try parameters.flag(.pretty) { traits.flags.insert(.pretty) }
        if try parameters.flag(.explain) { traits.flags.insert(.explain) }
        try rejectUnsupportedHeaders(of: request, on: route)
        if let prefer = request.field("prefer") { read(prefer, into: &parameters, traits: &traits) }
        if let coding = request.field("content-encoding"), !coding.elementsEqual("identity".utf8) {
            throw Problem(
                .unsupportedMediaType,
                "the content encoding \(readable(coding)) is not supported; send the body uncompressed")
        }
        return parameters
    }

    /// Rejects headers that the route would otherwise ignore.
    private func rejectUnsupportedHeaders(of request: HTTP.Request, on route: RouteEntry) throws(Problem) {
        if request.countFields(named: "authorization") > 1 {
            throw Problem(.badRequest, "there is more than one Authorization header")
        }
        guard route.method != .get else { return }
        if route.properties.rejectsIdempotencyKey, request.field("idempotency-key") != nil {
            throw Problem(
                .badRequest, "\(route.method.name) \(route.pattern) does not support Idempotency-Key"
            )
            .with("header", .text("Idempotency-Key"))
        }
        if request.field("parley-fence") != nil, !route.parameters.contains(.fence) {
            throw Problem(.badRequest, "\(route.method.name) \(route.pattern) does not support Parley-Fence")
                .with("header", .text("Parley-Fence"))
        }
        guard !route.takesPrecondition else { return }
        for name in ["if-match", "if-none-match"] as [StaticString] where request.field(name) != nil {
            throw Problem(
                .badRequest,
                "\(route.method.name) \(route.pattern) does not support the conditional header \(name)")
        }
    }

    /// Parses `Prefer`. Unknown preferences are ignored, as RFC 7240 requires.
    private func read(
        _ prefer: ArraySlice<UInt8>, into parameters: inout Parameters, traits: inout RequestTraits
    ) {
        for preference in prefer.split(whereSeparator: { $0 == UInt8(ascii: ",") || $0 == UInt8(ascii: ";") })
        {
            switch String(decoding: preference.filter { $0 != 32 && $0 != 9 }, as: UTF8.self).lowercased() {
            case "redirect": parameters.prefersRedirect = true
            case "provisional-claim": parameters.prefersProvisionalClaim = true
            case "return=minimal": traits.flags.insert(.minimal)
            case let other where other.hasPrefix("wait="):
                parameters.preferredWait = parseDuration(Array(other.utf8.dropFirst(5)))
            default: break
            }
        }
    }

    /// Responds to OPTIONS, including CORS preflight requests (Fetch standard).
    func options(_ allow: String, request: HTTP.Request, traits: RequestTraits) -> HTTP.Response {
        var response = HTTP.Response(status: 204)
        response.setField("Allow", allow)
        guard traits.allowedOrigin != nil else { return response }
        addCORSHeaders(to: &response, traits: traits)
        guard request.field("access-control-request-method") != nil else { return response }
        response.setField("Access-Control-Allow-Methods", allow)
        response.setField(
            "Access-Control-Allow-Headers",
            "authorization,content-type,if-match,if-none-match,idempotency-key,parley-fence,"
                + "last-event-id,traceparent,tracestate,prefer"
        )
        response.setField("Access-Control-Max-Age", 600)
        return response
    }
}

// Routes that describe the server: help texts, error explanations and the OpenAPI document.

import COpenAPI
import HTTP
import JSON
import Primitives

extension HTTPAPI {
    func meta(_ route: RouteID, _ request: RequestContext) throws(Problem) -> HTTP.Response {
        switch route {
        case .root:
            // Serve HTML only to clients that prefer it. Browsers list text/html explicitly, whereas curl
            // accepts any type.
            let prefersHTML = AcceptedTypes(of: request.http).prefers("text/html", over: "text/plain")
            var response =
                prefersHTML
                ? WebUI.redirect
                : plainText(Help.withPermissions(Help.cheatSheet(settings), topic: ""), request)
            response.addField("Vary", "Accept" as StaticString)
            return response
        case .help: return plainText(Help.overview, request)
        case .helpTopic:
            let topic = try request.name("topic")
            guard let text = Help.topics.first(where: { $0.name == topic })?.text else {
                let names = Help.topics.map(\.name)
                let suggestion = closestMatch(to: topic, among: names).map { "; did you mean \($0)?" } ?? "."
                throw Problem(
                    .noSuchRoute,
                    "there is no help on '\(readable(topic.utf8))'\(suggestion) Topics: "
                        + names.joined(separator: ", "))
            }
            return plainText(Help.withPermissions(text, topic: topic), request)
        case .problems: return document(request) { write(problemsTo: &$0) }
        case .problem:
            let name = try request.name("code")
            guard let code = ProblemCode(name: name) else {
                throw Problem(
                    .noSuchRoute, "there is no problem called '\(readable(name.utf8))'; see /problems")
            }
            return document(request) { write(code.entry, to: &$0) }
        case .openAPI:
            var response = HTTP.Response(
                status: 200, contentType: "application/json", body: HTTPAPI.openAPIDocument)
            response.addField("Cache-Control", "no-store" as StaticString)
            addCORSHeaders(to: &response, traits: request.traits)
            return response
        case .version:
            return document(request) { json in
                json.beginObject()
                json.field("etcdserver", "3.5.24")
                json.field("etcdcluster", "3.5.0")
                json.endObject()
            }
        default: return document(request) { write(infoTo: &$0) }
        }
    }

    /// The OpenAPI document as it is served: the bytes of `openapi/openapi.json`.
    public static var openAPIDocument: [UInt8] {
        // Safe: the C array is constant and has this size.
        unsafe Array(
            UnsafeBufferPointer(start: parley_openapi_bytes(), count: Int(parley_openapi_count())))
    }

    private func plainText(_ text: String, _ request: RequestContext) -> HTTP.Response {
        var response = HTTP.Response(
            status: 200, contentType: "text/plain; charset=utf-8", body: Array(text.utf8))
        response.addField("Cache-Control", "no-store" as StaticString)
        addCORSHeaders(to: &response, traits: request.traits)
        return response
    }

    func document(_ request: RequestContext, _ write: (inout JSONWriter) -> Void) -> HTTP.Response {
        var json = JSONWriter(pretty: request.traits.flags.contains(.pretty))
        write(&json)
        json.lineEnd()
        var response = HTTP.Response(status: 200, contentType: "application/json", body: json.take())
        response.addField("Cache-Control", "no-store" as StaticString)
        addCORSHeaders(to: &response, traits: request.traits)
        return response
    }

    private func write(problemsTo json: inout JSONWriter) {
        json.beginObject()
        json.name("items")
        json.beginArray()
        for entry in ProblemCode.catalogue { write(entry, to: &json) }
        json.endArray()
        json.endObject()
    }

    private func write(_ entry: ProblemCode.Entry, to json: inout JSONWriter) {
        json.beginObject()
        json.field("type", "/problems/\(entry.name)")
        json.field("code", entry.name)
        json.field("status", entry.status)
        json.field("title", entry.title)
        json.field("applied", entry.applied.rawValue)
        json.field("retry", entry.retry.rawValue)
        json.field("cause", entry.cause)
        json.field("remedy", entry.remedy)
        json.field("example", entry.example)
        json.endObject()
    }

    /// The feature list: the first segment of every route, plus features that have no route of their own.
    private static let features: [String] = {
        let paths = RouteEntry.all.compactMap { $0.pattern.split(separator: "/").first.map(String.init) }
        return Set(paths + ["history", "import", "leadership"]).sorted()
    }()

    private func write(infoTo json: inout JSONWriter) {
        let limits = settings.limits
        json.beginObject()
        json.field("name", "parley")
        json.field("version", settings.version)
        json.field("node", settings.nodeName)
        json.field("url", settings.advertisedURL)
        json.field("cluster", settings.clusterName)
        json.field("features", Self.features)
        json.name("limits")
        json.beginObject()
        json.field("key_bytes", limits.keyBytes)
        json.field("value_bytes", limits.valueBytes)
        json.field("batch_count", limits.batchCount)
        json.field("message_bytes", limits.messageBytes)
        json.field("page_count", limits.maximumPageCount)
        json.field("timeout_ms", limits.timeout.milliseconds)
        json.field("max_timeout_ms", limits.maximumTimeout.milliseconds)
        json.field("max_wait_ms", limits.maximumWait.milliseconds)
        json.endObject()
        json.endObject()
    }
}

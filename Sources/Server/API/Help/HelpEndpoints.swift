// Routes that describe the server: help texts, error explanations and the OpenAPI document.

import CWebUI
import HTTP
import JSON
import Primitives
import Store

extension RouteEntry {
    static let meta: [RouteEntry] = [
        document("root", "/", .anonymous) { api, request in
            // Serve HTML only to clients that prefer it. Browsers list text/html explicitly, whereas curl
            // accepts any type.
            let prefersHTML = AcceptedTypes(of: request.http).prefers("text/html", over: "text/plain")
            var response =
                prefersHTML
                ? WebUI.redirect
                : api.plainText(Help.withPermissions(Help.cheatSheet(api.settings), topic: ""), request)
            response.addField("Vary", "Accept" as StaticString)
            return response
        }
        .scope(.unsupported),
        document("help", "/help", .anonymous) { api, request in
            api.plainText(Help.overview, request)
        },
        document("helpTopic", "/help/{topic}", .anonymous) { api, request throws(Problem) in
            let topic = try request.name("topic")
            guard let text = Help.topics.first(where: { $0.name == topic })?.text else {
                let names = Help.topics.map(\.name)
                let suggestion = closestMatch(to: topic, among: names).map { "; did you mean \($0)?" } ?? "."
                throw Problem(
                    .noSuchRoute,
                    "there is no help on '\(readable(topic.utf8))'\(suggestion) Topics: "
                        + names.joined(separator: ", "))
            }
            return api.plainText(Help.withPermissions(text, topic: topic), request)
        }
        .errors(.noSuchRoute),
        document("problems", "/problems", .anonymous) { api, request in
            api.document(request) { api.write(problemsTo: &$0) }
        },
        document("problem", "/problems/{code}", .anonymous) { api, request throws(Problem) in
            let name = try request.name("code")
            guard let code = ProblemCode(name: name) else {
                throw Problem(
                    .noSuchRoute, "there is no problem called '\(readable(name.utf8))'; see /problems")
            }
            return api.document(request) { api.write(code.entry, to: &$0) }
        }
        .errors(.noSuchRoute),
        document("openAPI", "/openapi.json", .anonymous) { api, request in
            var response = HTTP.Response(
                status: 200, contentType: "application/json", body: HTTPAPI.openAPIDocument)
            response.addField("Cache-Control", "no-store" as StaticString)
            api.addCORSHeaders(to: &response, traits: request.traits)
            return response
        },
        document("version", "/version", .anonymous) { api, request in
            api.document(request) { json in
                json.beginObject()
                json.field("etcdserver", "3.5.24")
                json.field("etcdcluster", "3.5.0")
                json.endObject()
            }
        },
        document("info", "/info", .authenticated) { api, request in
            api.document(request) { api.write(infoTo: &$0) }
        },
    ]
    .scope(.cluster)
}

extension HTTPAPI {
    /// The OpenAPI document as it is served: the bytes of `openapi/openapi.json`.
    public static var openAPIDocument: [UInt8] {
        // Safe: the C array is constant and has this size.
        unsafe Array(
            UnsafeBufferPointer(start: parley_openapi_bytes(), count: Int(parley_openapi_count())))
    }

    fileprivate func plainText(_ text: String, _ request: RequestContext) -> HTTP.Response {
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

    fileprivate func write(problemsTo json: inout JSONWriter) {
        json.beginObject()
        json.name("items")
        json.beginArray()
        for entry in ProblemCode.catalogue { write(entry, to: &json) }
        json.endArray()
        json.endObject()
    }

    fileprivate func write(_ entry: ProblemCode.Entry, to json: inout JSONWriter) {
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

    fileprivate func write(infoTo json: inout JSONWriter) {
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

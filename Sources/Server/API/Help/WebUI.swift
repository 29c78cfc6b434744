// The web UI at /ui/, the Prometheus alert rules and the Grafana dashboard, all embedded at build time. They
// contain no cluster data and are public; the UI fetches its data like any other client.

import CWebUI
import HTTP
import Primitives

/// The embedded files, keyed by their name below /ui/ or by their path.
enum WebUI {
    struct File: Sendable {
        let type: StaticString
        let body: [UInt8]
        /// The ETag, a hash of the body.
        let tag: String
    }

    static let files: [String: File] = {
        var files: [String: File] = [:]
        for index in 0..<Int(parley_page_count()) {
            // Safe: the C arrays are constant and have these sizes, and the names are NUL-terminated.
            let file = unsafe parley_page_files()[index]
            let name = unsafe String(cString: file.name)
            var body = unsafe Array(UnsafeBufferPointer(start: file.bytes, count: Int(file.count)))
            if name.hasSuffix(".js") || name.hasSuffix(".css") { body = minified(body) }
            let tag = "\"" + String(fnv1a(body), radix: 16) + "\""
            files[name] = File(type: type(of: name), body: body, tag: tag)
        }
        return files
    }()

    /// Removes indentation and comments. Line numbers stay, and no string in these files spans lines.
    private static func minified(_ text: [UInt8]) -> [UInt8] {
        let newline: UInt8 = UInt8(ascii: "\n")
        let lines: [ArraySlice<UInt8>] = text.split(separator: newline, omittingEmptySubsequences: false)
        let trimmed: [ArraySlice<UInt8>] = lines.map { $0.drop { $0 == UInt8(ascii: " ") } }
        let code: [ArraySlice<UInt8>] = trimmed.map { $0.starts(with: "//".utf8) ? [] : $0 }
        return Array(code.joined(separator: [newline]))
    }

    private static func type(of name: String) -> StaticString {
        switch name.split(separator: ".").last {
        case "html": "text/html; charset=utf-8"
        case "js": "text/javascript; charset=utf-8"
        case "css": "text/css; charset=utf-8"
        case "svg": "image/svg+xml"
        case "json": "application/json"
        case "yaml": "application/yaml"
        default: preconditionFailure("\(name) has no known content type")
        }
    }

    /// A redirect from `/` or `/ui` to the web UI. It is relative, so that it stays below a proxy's path.
    static var redirect: HTTP.Response {
        var response = HTTP.Response(status: 302)
        response.addField("Location", "ui/" as StaticString)
        response.addField("Cache-Control", "no-store" as StaticString)
        return response
    }

    /// A provider adds parameters of its own choice, which only the page's script reads.
    static func isSignOnRedirect(_ request: HTTP.Request, on route: RouteEntry) -> Bool {
        route.pattern == "/ui/" && (try? Query(parsing: request.query))?["state"] != nil
    }

    /// Returns a file, or 304 if the client's cached copy is current.
    static func response(_ name: String, to request: HTTP.Request) throws(Problem) -> HTTP.Response {
        guard let file = files[name] else {
            throw Problem(.noSuchRoute, "the web UI has no file '\(readable(name.utf8))'")
        }
        let isCached = request.fieldText("if-none-match")?.contains(file.tag) ?? false
        var response =
            isCached
            ? HTTP.Response(status: 304) : HTTP.Response(status: 200, contentType: file.type, body: file.body)
        response.addField("ETag", file.tag)
        response.addField("Cache-Control", "no-cache" as StaticString)
        response.addField("X-Content-Type-Options", "nosniff" as StaticString)
        response.addField("Referrer-Policy", "no-referrer" as StaticString)
        response.addField(
            "Content-Security-Policy",
            """
            default-src 'self'; object-src 'none'; base-uri 'none'; form-action 'none'; \
            frame-ancestors 'none'
            """ as StaticString)
        return response
    }
}

extension RouteEntry {
    static let monitoring: [RouteEntry] = [("alerts", "/alerts.yaml"), ("dashboard", "/dashboard.json")].map {
        name, path in
        RouteEntry(name, .get, path, .anonymous, []) { _, request throws(Problem) in
            .response(try WebUI.response(path, to: request.http))
        }
    }
    .scope(.cluster)

    static let webUI: [RouteEntry] = [
        RouteEntry("pageRedirect", .get, "/ui", .anonymous, []) { _, _ in .response(WebUI.redirect) },
        RouteEntry("page", .get, "/ui/", .anonymous, [.ns]) { _, request throws(Problem) in
            .response(try WebUI.response("index.html", to: request.http))
        },
        RouteEntry("pageFile", .get, "/ui/{file}", .anonymous, []) { _, request throws(Problem) in
            .response(try WebUI.response(try request.name("file"), to: request.http))
        }
        .errors(.noSuchRoute),
    ]
    .scope(.unsupported)
}

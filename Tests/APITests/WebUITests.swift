// Tests of the web UI at /ui/: all its files are embedded, and are served with the right headers.

import API
import Foundation
import HTTP
import Testing

@Suite struct `Page` {
    private static let directory = URL(filePath: #filePath).deletingLastPathComponent()
        .appending(path: "../../Sources/Server/CWebUI/page").standardized

    private static func names() throws -> [String] {
        try FileManager.default.contentsOfDirectory(atPath: directory.path()).sorted()
    }

    @Test func `UI files are served without indentation or comments and total under 200 kB`() throws {
        var size = 0
        for name in try Self.names() {
            let response = try #require(immediate(.get, "/ui/\(name)"))
            #expect(response.status == 200, "\(name) is not in page.c")
            var text = try String(contentsOf: Self.directory.appending(path: name), encoding: .utf8)
            if name.hasSuffix(".js") || name.hasSuffix(".css") {
                text = text.replacingOccurrences(of: "\n +", with: "\n", options: .regularExpression)
                text = text.replacingOccurrences(of: "(?m)^//.*", with: "", options: .regularExpression)
            }
            let isSame = response.body == Array(text.utf8)
            #expect(isSame, "\(name)")
            size += response.body.count
        }
        #expect(size > 50_000 && size < 200_000)
    }

    @Test func `UI files have a same-origin content security policy and no HTML injection sinks`() throws {
        for name in try Self.names() {
            let response = try #require(immediate(.get, "/ui/\(name)"))
            let policy = try #require(response.fieldText("Content-Security-Policy"))
            #expect(policy.hasPrefix("default-src 'self';") && !policy.contains("unsafe"))
            #expect(response.fieldText("X-Content-Type-Options") == "nosniff")
            #expect(response.fieldText("Referrer-Policy") == "no-referrer")
            // User data must never be interpreted as markup.
            for way in ["innerHTML", "outerHTML", "insertAdjacentHTML", "document.write", "eval("] {
                #expect(!response.text.contains(way), "\(name) uses \(way)")
            }
        }
    }

    @Test(arguments: [
        ("/ui/", "text/html; charset=utf-8"), ("/ui/main.js", "text/javascript; charset=utf-8"),
        ("/ui/style.css", "text/css; charset=utf-8"), ("/ui/icon.svg", "image/svg+xml"),
    ])
    func `UI files are revalidated by ETag and return 304 when unchanged`(_ path: String, _ type: String)
        throws
    {
        let response = try #require(immediate(.get, path))
        #expect(response.fieldText("Content-Type") == type)
        #expect(response.fieldText("Cache-Control") == "no-cache")
        let tag = try #require(response.fieldText("ETag"))
        for known in [tag, "\"0\", W/\(tag)"] {
            let again = try #require(immediate(.get, path, ["If-None-Match": known]))
            #expect(again.status == 304 && again.body.isEmpty && again.fieldText("ETag") == tag)
        }
        #expect(immediate(.get, path, ["If-None-Match": "\"0\""])?.status == 200)
        #expect(immediate(.head, path)?.status == 200)
    }

    @Test func `GET / redirects only browsers to the UI`() throws {
        let browser = ["Accept": "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8"]
        let led = try #require(immediate(.get, "/", browser))
        #expect(led.status == 302 && led.fieldText("Location") == "ui/" && led.fieldText("Vary") == "Accept")
        for fields in [[:], ["Accept": "*/*"], ["Accept": "text/plain, text/html"]] {
            #expect(immediate(.get, "/", fields)?.text.contains("curl") == true)
        }
        #expect(immediate(.get, "/ui")?.fieldText("Location") == "ui/")
        #expect(immediate(.get, "/ui/none.js")?.code == "no_such_route")
        #expect(immediate(.get, "/ui/../ui/main.js")?.status == 404)
        #expect(immediate(.post, "/ui/")?.status == 405)
    }
}

@Suite struct `Monitoring files` {
    private static let directory = URL(filePath: #filePath).deletingLastPathComponent()
        .appending(path: "../../Sources/Server/CWebUI/monitoring").standardized

    @Test(arguments: [("alerts.yaml", "application/yaml"), ("dashboard.json", "application/json")])
    func `alerts and dashboard are byte-identical to the files in the repository`(
        _ name: String, _ type: String
    ) throws {
        let response = try #require(immediate(.get, "/\(name)"))
        #expect(response.status == 200 && response.fieldText("Content-Type") == type)
        let isSame = try response.body == Array(Data(contentsOf: Self.directory.appending(path: name)))
        #expect(isSame)
    }
}

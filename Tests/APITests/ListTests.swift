import API
import HTTP
import JSON
import Primitives
import Store
import Testing

@Suite struct `Lists` {
    var fixture = Fixture()

    init() {
        for (key, value) in [
            ("a/1", "3"), ("a/2", "1"), ("a/b/1", "2"), ("a/b/2", "9"), ("b", "0"), ("c", "5"),
        ] {
            fixture.put(key, value)
        }
        fixture.put("a/1", "4")
    }

    private func keys(_ target: String) throws -> [String] {
        let response = try #require(try fixture.get(target))
        #expect(response.status == 200, "\(response.text)")
        return response.json["items"]?.elements?.compactMap { $0["key"]?.string } ?? []
    }

    @Test(arguments: [
        ("/kv", ["a/1", "a/2", "a/b/1", "a/b/2", "b", "c"]),
        ("/kv?prefix=", ["a/1", "a/2", "a/b/1", "a/b/2", "b", "c"]),
        ("/kv?prefix=a/b", ["a/b/1", "a/b/2"]), ("/kv?prefix=zz", []),
        ("/kv?start=a/b/2", ["a/b/2", "b", "c"]),
        ("/kv?end=a/2", ["a/1"]), ("/kv?start=a/2&end=b", ["a/2", "a/b/1", "a/b/2"]),
        ("/kv?order=desc&limit=2", ["c", "b"]),
        ("/kv?sort=value", ["b", "a/2", "a/b/1", "a/1", "c", "a/b/2"]),
        ("/kv?sort=revision&order=desc&limit=2", ["a/1", "c"]), ("/kv?sort=create&limit=2", ["a/1", "a/2"]),
        ("/kv?sort=version&order=desc&limit=2", ["a/1", "a/2"]), ("/kv?since=6", ["a/1", "c"]),
        ("/kv?since=8", []),
        ("/kv?since=6&sort=value", ["a/1", "c"]), ("/kv?rev=3", ["a/1", "a/2"]),
        ("/kv?prefix=a/&delimiter=/", ["a/1", "a/2"]),
    ])
    func `query parameters filter and order the listed keys`(_ target: String, _ expected: [String]) throws {
        #expect(try keys(target) == expected)
    }

    @Test func `a list returns full items, keys only, or a count`() throws {
        let whole = try #require(try fixture.get("/kv?prefix=b"))
        #expect(
            whole.text
                == #"{"revision":8,"count":1,"items":[{"key":"b","value":"0","revision":6,"#
                + #""create_revision":6,"version":1}]}"# + "\n")
        #expect(whole.fieldText("Parley-Revision") == "8")
        let keys = try #require(try fixture.get("/kv?prefix=b&keys"))
        #expect(
            keys.text
                == #"{"revision":8,"count":1,"items":[{"key":"b","revision":6,"create_revision":6,"version":1}]}"#
                + "\n")
        #expect(try fixture.get("/kv?prefix=a/&count")?.text == #"{"revision":8,"count":4}"# + "\n")
        #expect(try fixture.get("/kv?count&rev=3")?.text == #"{"revision":3,"count":2}"# + "\n")
    }

    @Test func `a delimiter groups keys into common prefixes`() throws {
        let response = try #require(try fixture.get("/kv?delimiter=/"))
        #expect(response.json["items"]?.elements?.compactMap { $0["key"]?.string } == ["b", "c"])
        #expect(response.json["common_prefixes"]?.elements?.compactMap(\.string) == ["a/"])
        #expect(response.json["count"]?.integer == 3)
        let deeper = try #require(try fixture.get("/kv?prefix=a/&delimiter=/&limit=2"))
        let next = try #require(deeper.json["next"]?.string)
        let rest = try #require(try fixture.get("/kv?prefix=a/&delimiter=/&cursor=\(next)"))
        #expect(rest.json["common_prefixes"]?.elements?.compactMap(\.string) == ["a/b/"])
        #expect(rest.json["items"]?.elements?.isEmpty == true)
    }

    @Test(arguments: [
        "", "&order=desc", "&sort=value", "&sort=revision&order=desc", "&since=3", "&keys", "&delimiter=/",
    ])
    func `all pages of a list show the same revision`(_ query: String) throws {
        var fixture = fixture
        let whole = try #require(try fixture.get("/kv?limit=100\(query)"))
        let expected = whole.json["items"]?.elements ?? []
        var target = "/kv?limit=2\(query)"
        var items: [String] = []
        var pages = 0
        while true {
            let page = try #require(try fixture.get(target))
            #expect(page.status == 200, "\(page.text)")
            #expect(page.json["revision"]?.integer == 8)
            items += page.json["items"]?.elements?.compactMap { $0["key"]?.string } ?? []
            pages += 1
            guard let next = page.json["next"]?.string, pages < 10 else { break }
            #expect(page.fieldText("Link") == "</kv?limit=2\(query)&cursor=\(next)>; rel=\"next\"")
            target = "/kv?limit=2\(query)&cursor=\(next)"
            fixture.put("a/0", "later")
            fixture.put("zzz", "later")
        }
        #expect(items == expected.compactMap { $0["key"]?.string })
    }

    @Test func `malformed cursors and cursors from other queries are rejected`() throws {
        let first = try #require(try fixture.get("/kv?prefix=a/&limit=1"))
        let cursor = try #require(first.json["next"]?.string)
        #expect(immediate(.get, "/kv?prefix=a/&limit=3&keys&cursor=\(cursor)") == nil)
        for other in [
            "prefix=b&cursor=\(cursor)", "prefix=a/&order=desc&cursor=\(cursor)",
            "prefix=a/&sort=value&cursor=\(cursor)",
            "prefix=a/&cursor=", "prefix=a/&cursor=AAAA", "prefix=a/&cursor=\(cursor)A", "prefix=a/&cursor=!",
            "prefix=a/&rev=3&cursor=\(cursor)",
        ] {
            #expect(immediate(.get, "/kv?\(other)")?.code == "bad_request", "\(other)")
        }
        var fixture = fixture
        fixture.put("a/9", "x")
        fixture.apply(.compact(Revision(9)))
        #expect(try fixture.get("/kv?prefix=a/&cursor=\(cursor)")?.status == 410)
    }

    @Test(arguments: [
        ("/kv?prefix=a/&wait=9s&after=7", false), ("/kv?prefix=a/&wait=9s&after=8", true),
        ("/kv?prefix=b&wait=9s&after=5", false), ("/kv?prefix=b&wait=9s&after=6", true),
        ("/kv?wait=9s&after=0", false),
    ])
    func `a list long poll waits for a change in its range`(_ target: String, _ waits: Bool) throws {
        #expect((try fixture.get(target) == nil) == waits)
        #expect(try fixture.get(target, isFinal: true)?.status == (waits ? 304 : 200))
        var fixture = fixture
        fixture.delete("a/1")
        fixture.delete("b")
        #expect(try fixture.get(target)?.status == 200)
    }

    @Test func `a long poll after a compacted revision returns immediately`() throws {
        var fixture = fixture
        fixture.apply(.compact(Revision(8)))
        #expect(try fixture.get("/kv?prefix=zz&wait=9s&after=3")?.status == 200)
    }

    @Test func `an NDJSON list streams all keys from a single revision`() throws {
        var fixture = fixture
        for number in 100..<400 { fixture.put("many/\(number)", "value \(number)") }
        let fields = ["Accept": "application/x-ndjson"]
        let plan = try read("/kv?prefix=many/", fields)
        guard
            case .stream(let head, var lines) = api.render(
                read: plan, keyspace: fixture.keyspace, context: fixture.context)
        else {
            Issue.record("no stream")
            return
        }
        #expect(head.fieldText("Content-Type") == "application/x-ndjson")
        #expect(head.fieldText("Parley-Revision") == "308")
        fixture.delete("many/399")
        var body: [UInt8] = []
        var parts = 0
        while let part = lines.next(atLeast: 1000) {
            body += part
            parts += 1
        }
        #expect(parts > 10)
        #expect(
            HTTP.Response(status: 200, body: body).lines.compactMap { $0["key"]?.string }
                == (100..<400).map { "many/\($0)" })
        #expect(try fixture.get("/kv?prefix=zz", fields)?.body == [])
        let page = try #require(try fixture.get("/kv?prefix=many/&limit=2&keys", fields))
        #expect(page.lines.count == 2)
        #expect(page.lines[0]["value"] == nil)
        #expect(page.fieldText("Link") != nil)
        #expect(try fixture.get("/kv?since=300&prefix=many/", fields)?.lines.count == 7)
        #expect(try fixture.get("/kv?rev=999", fields)?.code == "future_revision")
        #expect(immediate(.get, "/kv?sort=value", fields)?.code == "bad_request")
    }

    @Test(arguments: [
        "/kv?limit=50", "/kv?order=desc", "/kv?sort=value", "/kv?delimiter=/", "/kv/a?history",
        "/diff?from=1",
    ])
    func `a page ends early at the byte limit, and later pages have the rest`(_ target: String) throws {
        var fixture = Fixture()
        for key in ["a", "a", "a", "b/1", "c", "d/1", "e"] { fixture.put(key, key + "-value") }
        var small = settings
        small.limits.pageBytes = 1
        var context = fixture.context
        context.isOffloaded = true
        // A diff's cursor contains its revisions.
        let later = target.hasPrefix("/diff") ? "/diff?prefix=" : target
        func pages(_ api: HTTPAPI) -> [JSONValue] {
            var (pages, cursor): ([JSONValue], String?) = ([], "")
            while let query = cursor, pages.count < 20,
                case .read(let plan) = api.plan(for: request(.get, (query.isEmpty ? target : later) + query)),
                case .response(let response) = api.render(
                    read: plan, keyspace: fixture.keyspace, context: context)
            {
                pages.append(response.json)
                cursor = response.json["next"]?.string.map { "&cursor=" + $0 }
            }
            return pages
        }
        let (whole, parts) = (pages(api), pages(HTTPAPI(settings: small)))
        #expect(whole.count == 1 && parts.count >= 3)
        for name in ["items", "common_prefixes"] {
            #expect(parts.flatMap { $0[name]?.elements ?? [] } == whole.first?[name]?.elements ?? [])
        }
    }

    @Test func `a list not sorted by key is limited in size`() throws {
        var small = settings
        small.limits.sortedCount = 3
        let api = HTTPAPI(settings: small)
        guard case .read(let plan) = api.plan(for: request(.get, "/kv?sort=value")),
            case .response(let response) = api.render(
                read: plan, keyspace: fixture.keyspace, context: fixture.context)
        else {
            Issue.record("no answer")
            return
        }
        #expect(response.code == "invalid")
    }

    @Test(arguments: [
        "/kv", "/kv?limit=2", "/kv?order=desc", "/kv?sort=value", "/kv/a?history", "/diff?from=1",
    ])
    func `a response with large values is rendered off the event loop`(_ target: String) throws {
        var fixture = Fixture()
        let value = String(repeating: "v", count: 400_000)
        for key in ["a", "a", "b", "c"] { fixture.put(key, value) }
        func isLong(_ target: String) throws -> Bool {
            let answer = api.render(
                read: try read(target), keyspace: fixture.keyspace, context: fixture.context)
            if case .offload = answer { return true }
            return false
        }
        #expect(try isLong(target))
        #expect(try !isLong("/kv?keys"))
        #expect(try #require(try fixture.get(target)).status == 200)
    }
}

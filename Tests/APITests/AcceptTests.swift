import HTTP
import Primitives
import Testing

@testable import API

struct AcceptTests {
    /// Whether a client prefers text to JSON.
    @Test(arguments: [
        ("text/plain", true), ("application/json, text/plain, */*", false), ("text/plain, */*", true),
        ("text/plain;q=0", false), ("application/json;q=0.5, text/plain;q=0.75", true),
        ("application/json , TEXT/PLAIN ; Q=0.9", false), ("text/plain;q=0.2, application/*;q=0.3", false),
        ("*/*", false), ("text/plain, application/json", true), ("text/*", false),
    ])
    func `the response uses the media type that Accept prefers`(accept: String, isText: Bool) throws {
        let response = try #require(immediate(.get, "/nowhere", ["Accept": accept]))
        #expect(response.fieldText("Content-Type")?.hasPrefix("text/plain") == isText)
    }

    @Test func `a retryable error on an SSE request is sent as a 200 stream with a retry field`() throws {
        var traits = RequestTraits(flags: .events)
        let context = ResponseContext(revision: Revision(7))
        let refused = api.problem(.noLeader, traits: traits, context: context)
        #expect(refused.status == 200)
        #expect(refused.fieldText("Content-Type") == "text/event-stream")
        #expect(refused.text.hasPrefix("retry: 1000\nevent: error\ndata: {"))
        #expect(api.problem(.badKey, traits: traits, context: context).status == 400)
        traits.flags = []
        #expect(api.problem(.noLeader, traits: traits, context: context).status == 503)
    }
}

import Curl
import Testing

@Test func `a probe's body has only the content type that the check names`() {
    var probe = Probe(id: 1, url: "http://127.0.0.1/", timeoutMilliseconds: 1)
    for method in ["GET", "POST", "PUT"] {
        probe.method = method
        #expect(probe.headerLines.contains("Content-Type:") == (method != "GET"))
    }
    probe.headers = ["content-type: text/plain"]
    #expect(probe.headerLines == ["Connection: close", "content-type: text/plain"])
}

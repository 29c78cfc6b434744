import Curl
import Testing

@Test func postAndPutProbesHaveOneContentLength() {
    var probe = Probe(id: 1, url: "http://127.0.0.1/", timeoutMilliseconds: 1)
    for method in ["GET", "POST", "PUT"] {
        probe.method = method
        #expect(probe.headerLines.contains("Content-Length: 0") == (method != "GET"))
    }
    probe.headers = ["content-length: 0"]
    #expect(probe.headerLines == ["Connection: close", "content-length: 0"])
}

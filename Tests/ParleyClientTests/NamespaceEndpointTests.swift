import ParleyClient
import Testing

@Suite struct NamespaceEndpointTests {
    @Test(arguments: [
        ("http://h:1", "a", "http://h:1/ns/a"), ("http://h:1/ns/a", "b", "http://h:1/ns/b"),
        ("http://h/proxy/ns/a", "default", "http://h/proxy"), ("http://ns/a", "b", "http://ns/a/ns/b"),
        ("http://h", "a/b?c", "http://h/ns/a%2Fb%3Fc"),
    ])
    func `selecting a namespace replaces the previous one`(url: String, name: String, expected: String) throws
    {
        let endpoint = try #require(Endpoint(url)).with(token: "t").with(namespace: name)
        #expect(endpoint.url == expected && endpoint.token == "t")
    }
}

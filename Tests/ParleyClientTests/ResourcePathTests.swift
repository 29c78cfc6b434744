import ParleyClient
import Testing

@Suite struct ResourcePathTests {
    @Test func `a resource name is escaped into a single path segment`() {
        #expect(ParleyRequest.path("/queues", "mail") == "/queues/mail")
        #expect(ParleyRequest.path("/queues", "a/b c", "/ack") == "/queues/a%2Fb%20c/ack")
        #expect(ParleyRequest.path("/barriers", ".") == "/barriers/%2E")
        #expect(ParleyRequest.path("/barriers", "..", "/reset") == "/barriers/%2E%2E/reset")
    }
}

import Testing

@testable import ParleyClient

@Suite struct AttemptHistoryTests {
    private let first = Endpoint("127.0.0.1:1")!, second = Endpoint("127.0.0.1:2")!
    private let lostResponse = TransportResult.failed(reason: "reset", mayHaveArrived: true)

    private func problem(_ status: Int, applied: String = "no", retry: String, _ rest: String = "")
        -> TransportResult
    {
        let body = #"{"code":"c","applied":"\#(applied)","retry":"\#(retry)"\#(rest)}"#
        return .answered(
            ParleyResponse(
                status: status, headers: [("retry-after", "3600")], body: Array(body.utf8), endpoint: first))
    }

    /// Returns the final status or the kind of error, and whether the client would retry before that error.
    private func outcome(
        of request: ParleyRequest = ParleyRequest("PUT", "/kv/a"),
        by policy: AttemptHistory.Policy = .untilDeadline,
        _ results: TransportResult...
    ) -> String {
        func kind(_ error: ClientError) -> String { Mirror(reflecting: error).children.first?.label ?? "" }
        var history = AttemptHistory(request, policy)
        for result in results {
            do {
                if let response = try history.record(result, at: first) {
                    return "\(try history.conclude(with: response).status)"
                }
            } catch { return kind(error) }
        }
        return "retry, or \(kind(history.error))"
    }

    @Test func `the applied and retry fields decide the outcome`() {
        #expect(outcome(problem(503, retry: "safe")) == "retry, or unavailable")
        #expect(outcome(problem(429, retry: "safe")) == "retry, or refused")
        #expect(outcome(problem(501, retry: "no")) == "501")
        #expect(
            outcome(problem(504, applied: "unknown", retry: "with_idempotency_key"))
                == "retry, or unknownOutcome")
        let expired = problem(
            504, applied: "unknown", retry: "with_idempotency_key", #","outcome":"expired""#)
        #expect(outcome(expired) == "unknownOutcome")
    }

    @Test func `only the store's response settles a write whose response was lost`() {
        #expect(outcome(lostResponse, problem(412, retry: "no")) == "412")
        #expect(outcome(lostResponse, problem(401, retry: "no")) == "unknownOutcome")
        #expect(outcome(lostResponse, problem(503, retry: "safe")) == "retry, or unknownOutcome")
        #expect(outcome(of: ParleyRequest("GET", "/kv/a"), lostResponse) == "retry, or unavailable")
    }

    @Test(arguments: [404, 408, 413, 421, 429, 502, 503, 504])
    func `a proxy's response leaves a write's outcome unknown`(status: Int) {
        let page = ParleyResponse(status: status, headers: [], body: Array("<html>".utf8), endpoint: first)
        #expect(outcome(.answered(page)).hasSuffix("unknownOutcome"))
    }

    @Test(arguments: [429, 503])
    func `a rate limit delays all nodes, and an outage only its own`(status: Int) throws {
        var history = AttemptHistory(ParleyRequest("PUT", "/kv/a"), .untilDeadline)
        #expect(try history.record(problem(status, retry: "safe"), at: first) == nil)
        #expect(history.notBefore(first) > .now)
        #expect((history.notBefore(second) > .now) == (status == 429))
    }

    @Test func `a write in doubt is repeated only if the policy makes that safe`() {
        let plain = ParleyRequest("PUT", "/kv/a")
        let keyed = ParleyRequest("PUT", "/kv/a", headers: [("Idempotency-Key", "k")])
        let throttled = ParleyResponse(status: 429, headers: [], body: [], endpoint: first)
        for result in [lostResponse, .answered(throttled)] {
            #expect(outcome(of: plain, by: .failover, result, problem(412, retry: "no")) == "unknownOutcome")
            #expect(outcome(of: keyed, by: .failover, result, problem(412, retry: "no")) == "unknownOutcome")
            #expect(outcome(of: plain, by: .oneEndpoint, result) == "unknownOutcome")
        }
        #expect(outcome(of: keyed, by: .oneEndpoint, lostResponse) == "retry, or unknownOutcome")
        #expect(outcome(of: .idempotentPost("/a"), by: .failover, lostResponse) == "retry, or unknownOutcome")
    }

    @Test func `the blocking client fails over after any 5xx, and after no 4xx`() {
        #expect(outcome(by: .failover, problem(501, retry: "no")) == "retry, or unavailable")
        #expect(outcome(by: .failover, problem(507, retry: "safe")) == "retry, or unavailable")
        #expect(outcome(by: .failover, problem(429, retry: "safe")) == "429")
    }

    @Test func `a new round keeps the doubt`() throws {
        var history = AttemptHistory(.idempotentPost("/a"), .failover)
        _ = try history.record(lostResponse, at: first)
        history.startRound()
        #expect(history.unknownOutcome != nil)
    }
}

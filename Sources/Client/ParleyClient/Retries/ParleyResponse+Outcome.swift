extension ParleyResponse {
    /// For an error, whether a node has stated that it did not apply the write. A proxy may respond with any
    /// status after it has passed the request on.
    var isRefusal: Bool {
        if let applied = (try? json())?.text("applied") { return applied == "no" }
        return header("parley-node") != nil && (status < 500 || status == 503)
    }

    /// Whether an error also tells the outcome of earlier attempts with the same idempotency key. The other
    /// rejections precede the lookup of the key.
    var settlesEarlierAttempts: Bool {
        status < 500 && ![401, 403, 408, 421, 429].contains(status) && isRefusal
    }

    /// Whether the response says that the cluster no longer has the outcome stored for the request's
    /// idempotency key. A retry with that key can't succeed.
    var isOutcomeExpired: Bool { status == 504 && (try? json())?.text("outcome") == "expired" }

    /// For a write that its caller repeats with the same idempotency key, returns why it should do so; nil
    /// if this response is final. Throws if a repeat would not help, but the write may have been applied.
    func reasonToRepeat(at endpoint: Endpoint) throws(ClientError) -> String? {
        let problem: Problem = Problem(self)
        let isInDoubt: Bool = status >= 400 && !isRefusal
        if status >= 500 || status == 429 || isInDoubt && problem.isTransient {
            return "\(endpoint): \(problem)"
        }
        if isInDoubt { throw .unknownOutcome("\(endpoint): \(problem)", requestID: nil) }
        return nil
    }
}

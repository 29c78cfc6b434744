extension ParleyResponse {
    /// Whether the response says that the cluster no longer has the outcome stored for the request's
    /// idempotency key. A retry with that key can't succeed.
    var isOutcomeExpired: Bool { status == 504 && (try? json())?.text("outcome") == "expired" }
}

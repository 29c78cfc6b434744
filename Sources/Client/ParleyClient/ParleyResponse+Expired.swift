extension ParleyResponse {
    /// Whether the record of the request's idempotency key was evicted. A retry with that key can't succeed.
    var isOutcomeExpired: Bool { status == 504 && (try? json())?.text("outcome") == "expired" }
}

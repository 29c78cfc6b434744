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
}

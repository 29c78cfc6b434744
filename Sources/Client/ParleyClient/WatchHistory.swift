import JSON

/// The history that a watch's position belongs to. A rebuilt cluster uses the same revisions again.
struct WatchHistory {
    static let header: String = "parley-history"

    private var id: String?

    /// Records the history of a new connection. Returns an error if the watch would resume in another
    /// history.
    mutating func connect(to current: String?, at endpoint: Endpoint, isResuming: Bool) -> Problem? {
        if !isResuming || id == nil { id = current }
        guard current != nil, current != id else { return nil }
        let body: [UInt8] = jsonObject { json in
            json.field("code", "future_revision")
            json.field("detail", "the cluster's data was replaced since this watch began; read it again")
        }
        return Problem(ParleyResponse(status: 400, headers: [], body: body, endpoint: endpoint))
    }
}

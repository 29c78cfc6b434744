// Paths of queues, barriers and other named resources.

extension ParleyRequest {
    /// Returns the path of a named resource. The name is always encoded as a single segment.
    public static func path(_ collection: String, _ name: String, _ rest: String = "") -> String {
        let segment =
            switch name {
            case ".": "%2E"
            case "..": "%2E%2E"
            default: percentEncoded(name.rawBytes)
            }
        return collection + "/" + segment + rest
    }
}

package import HTTP
import JSON

/// The metrics histories of all members, as `GET /metrics/cluster` returns them.
package struct ClusterMetrics: Sendable {
    package enum Entry: Sendable {
        /// The JSON text of a ``MetricsHistory``.
        case history([UInt8])
        case unreachable

        /// Validates a peer's response, because its text becomes part of this node's.
        package init(peerResponse body: [UInt8]) {
            let json: JSONValue? = try? JSONValue(parsing: body)
            self = json?["times_ms"] == nil ? .unreachable : .history(body)
        }
    }

    /// The entries by member name.
    package var nodes: [String: Entry] = [:]

    package init() {}
}

extension HTTPAPI {
    /// Renders the response to `GET /metrics/cluster`.
    package func render(cluster metrics: ClusterMetrics, traits: RequestTraits, context: ResponseContext)
        -> HTTP.Response
    {
        json(revision: context.revision, traits: traits, context: context) { json in
            json.beginObject()
            json.name("nodes")
            json.beginArray()
            for (name, entry) in metrics.nodes.sorted(by: { $0.key < $1.key }) {
                json.beginObject()
                json.field("name", name)
                switch entry {
                case .history(let text):
                    json.name("history")
                    json.raw(text)
                case .unreachable: json.field("missing", "unreachable")
                }
                json.endObject()
            }
            json.endArray()
            json.endObject()
        }
    }
}

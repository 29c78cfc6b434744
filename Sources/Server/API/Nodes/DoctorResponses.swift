package import Diagnostics
package import HTTP
import JSON

extension HTTPAPI {
    /// Renders the cluster's diagnostic report (the `doctor` route).
    package func render(
        _ report: Report, nodes: [NodePosition], traits: RequestTraits, context: ResponseContext
    ) -> HTTP.Response {
        json(revision: context.revision, traits: traits, context: context) { json in
            json.beginObject()
            report.write(to: &json)
            json.name("nodes")
            json.beginArray()
            for node in nodes.sorted(by: { $0.name < $1.name }) {
                json.beginObject()
                json.field("name", node.name)
                node.write(to: &json)
                json.endObject()
            }
            json.endArray()
            json.endObject()
        }
    }
}

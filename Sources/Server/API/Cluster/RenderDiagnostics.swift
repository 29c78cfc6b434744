package import Diagnostics
package import HTTP
import JSON

extension HTTPAPI {
    /// Renders the cluster's diagnostic report (the `doctor` route).
    package func render(
        _ report: Report, traits: RequestTraits, context: ResponseContext
    ) -> HTTP.Response {
        json(revision: context.revision, traits: traits, context: context) { json in
            json.beginObject()
            report.write(to: &json)
            json.endObject()
        }
    }
}

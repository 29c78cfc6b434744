package import Diagnostics
package import HTTP
import JSON

extension HTTPAPI {
    /// Renders the doctor's diagnostic report.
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

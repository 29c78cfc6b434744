/// The rules for putting the resource of a grant, such as `kv:app/*`, into the current namespace.
package enum GrantPattern {
    package static let clusterWideAdvice: String =
        "namespaces have no auth or events: put default/ before the resource"

    package static func hasNamespace(_ resource: String) -> Bool {
        resource.prefix { $0 != ":" }.contains("/")
    }

    package static func isClusterWide(_ resource: String) -> Bool {
        ["auth", "events"].contains(resource.prefix { $0 != ":" })
    }
}

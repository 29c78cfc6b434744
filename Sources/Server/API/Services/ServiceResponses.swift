// The JSON forms of services, instances and checks.

import JSON
import Store

/// An item of the list of services.
struct ListedService {
    let summary: ServiceSummary
    private let index: UInt64, tags: [String]

    init(_ summary: ServiceSummary, in keyspace: Keyspace) {
        self.summary = summary
        (index, tags) = (keyspace.serviceIndex(summary.name), keyspace.tags(ofService: summary.name))
    }

    func write(to json: inout JSONWriter) {
        json.field("name", ServiceName.folded(summary.name))
        json.field("index", index)
        json.field("instances", summary.counts.total)
        json.fields(summary.counts)
        json.field("tags", tags)
    }
}

extension ServiceInstance {
    func write(to json: inout JSONWriter) {
        json.field("service", key.service)
        json.field("id", id)
        json.field("node", node)
        json.field("address", effectiveAddress)
        json.field("port", port)
        json.field("tags", tags)
        json.object("meta", meta)
        json.name("weights")
        json.beginObject()
        json.field("passing", passingWeight)
        json.field("warning", warningWeight)
        json.endObject()
        json.field("status", status.word)
        if let maintenance { json.field("maintenance", maintenance) }
        if details.hostStatus != .passing { json.field("host_status", details.hostStatus.word) }
        json.objects("checks", checks) { $0.write(to: &$1) }
    }
}

extension HealthCheck {
    /// Omits the headers and the body, which may hold credentials.
    fileprivate func write(to json: inout JSONWriter) {
        let kind = definition.kind.word
        json.field("id", id)
        json.field("name", name)
        json.field("notes", notes)
        json.field("type", kind)
        json.field("status", status.word)
        json.field("output", output)
        if definition.kind == .ttl { json.field("ttl_ms", definition.interval) }
        if definition.isActive {
            json.field(kind, definition.target)
            json.field("interval_ms", definition.interval)
            json.field("timeout_ms", definition.timeout)
            json.field("success_threshold", definition.successThreshold)
            json.field("failure_threshold", definition.failureThreshold)
        }
        if definition.deregisterAfter > 0 { json.field("deregister_after_ms", definition.deregisterAfter) }
    }
}

extension JSONWriter {
    mutating func object(_ key: String, _ entries: [NamedValue]) {
        name(key)
        beginObject()
        for entry in entries { field(entry.name, entry.value) }
        endObject()
    }

    mutating func objects<Item>(_ key: String, _ items: [Item], _ members: (Item, inout JSONWriter) -> Void) {
        name(key)
        beginArray()
        for item in items {
            beginObject()
            members(item, &self)
            endObject()
        }
        endArray()
    }
}

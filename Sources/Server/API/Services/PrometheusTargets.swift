import HTTP
import JSON
import Primitives
import Store

/// Lists instances, and the cluster's own nodes, for Prometheus's HTTP service discovery.
struct PrometheusTargets: Sendable {
    private static let ownService = "parley", labelPrefix = "__meta_parley_"

    private let service: String?
    private let filter: InstanceFilter

    init(_ parameters: Parameters) throws(Problem) {
        service = try parameters.text(.service).map(ServiceName.folded)
        filter = try InstanceFilter(parameters)
        if let service, !ServiceName.isValid(service) {
            throw parameters.invalid(.service, Array(service.utf8), "must be \(ServiceName.rule)")
        }
    }

    var query: ReadQuery {
        ReadQuery { api, keyspace, traits, context, _ in
            guard context.isOffloaded else { return .offload }
            let state = copy keyspace
            return .response(
                api.json(revision: state.revision, traits: traits, context: context) { json in
                    json.beginArray()
                    writeMembers(of: state, to: &json)
                    for name in service.map({ [$0] }) ?? state.services().map(\.name) {
                        for instance in state.instances(of: name) where filter.matches(instance) {
                            write(instance, to: &json)
                        }
                    }
                    json.endArray()
                })
        }
    }

    private func writeMembers(of keyspace: Keyspace, to json: inout JSONWriter) {
        guard service ?? Self.ownService == Self.ownService, !filter.excludesUntagged(.passing),
            keyspace.allowsReader(RequiredPermission(.read, .cluster))
        else { return }
        for member in keyspace.memberList.all where member.role != .leaver {
            let parts = member.url.split(separator: "/")
            guard parts.count == 2 else { continue }
            let labels = [
                NamedValue("__scheme__", String(parts[0].dropLast())), label("service", Self.ownService),
                label("node", member.name),
            ]
            write(target: String(parts[1]), labels, to: &json)
        }
    }

    private func write(_ instance: ServiceInstance, to json: inout JSONWriter) {
        let host = instance.effectiveAddress
        guard instance.port > 0, !host.isEmpty else { return }
        var labels = [
            label("service", instance.key.service), label("id", instance.id), label("node", instance.node),
            label("health", instance.status.word), label("tags", ",\(instance.tags.joined(separator: ",")),"),
        ]
        for entry in instance.meta {
            let next = label("meta_" + entry.name, entry.value)
            if !labels.contains(where: { $0.name == next.name }) { labels.append(next) }
        }
        write(target: (host.contains(":") ? "[\(host)]" : host) + ":\(instance.port)", labels, to: &json)
    }

    private func write(target: String, _ labels: [NamedValue], to json: inout JSONWriter) {
        json.beginObject()
        json.field("targets", [target])
        json.object("labels", labels)
        json.endObject()
    }

    /// Prometheus rejects the whole response if one label's name has other characters.
    private func label(_ name: String, _ value: String) -> NamedValue {
        let safe = name.map { $0.isASCII && ($0.isLetter || $0.isNumber) ? $0 : "_" }
        return NamedValue(Self.labelPrefix + String(safe), value)
    }
}

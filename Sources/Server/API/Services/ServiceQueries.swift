// Queries, long polls and watches of a service's instances.

import HTTP
import JSON
package import Primitives
package import Store
package import Watches

/// Selects instances by tags and status.
struct InstanceFilter: Hashable, Sendable {
    static let parameters: [Parameter] = [.tag, .passing, .status]

    private let tags: [String]
    private var statuses = HealthStatus.allCases

    init(_ parameters: Parameters) throws(Problem) {
        try parameters.reject(.passing, with: .status)
        tags = try parameters.text(.tag)?.split(separator: ",").map(String.init) ?? []
        if try parameters.flag(.passing) { statuses = [.passing] }
        guard let list = try parameters.text(.status) else { return }
        let words = list.split(separator: ",", omittingEmptySubsequences: false)
        statuses = words.compactMap { HealthStatus(.text(String($0))) }
        guard statuses.count == words.count else {
            throw parameters.invalid(.status, Array(list.utf8), "must list passing, warning or critical")
        }
    }

    /// Whether the filter rejects instances without tags, or with this status.
    func excludesUntagged(_ status: HealthStatus) -> Bool { !tags.isEmpty || !statuses.contains(status) }

    func matches(_ instance: ServiceInstance) -> Bool {
        statuses.contains(instance.status) && tags.allSatisfy(instance.hasTag)
    }
}

/// Everything that determines the bytes of a service's state, so that equal requests can share them.
package struct ServiceView: Hashable, Sendable {
    package let service: String
    /// The format of a stream; nil for a single response.
    package let format: WatchFormat?
    private let filter: InstanceFilter
    private let isPretty: Bool

    fileprivate init(_ request: RequestContext, format: WatchFormat?) throws(Problem) {
        service = ServiceName.folded(try request.serviceName())
        filter = try InstanceFilter(request.parameters)
        (self.format, isPretty) = (format, request.traits.flags.contains(.pretty))
    }

    package func render(_ keyspace: Keyspace) -> [UInt8] {
        if let format { return watchLine("change", format) { write(keyspace, to: &$0) } }
        var json = JSONWriter(pretty: isPretty)
        json.beginObject()
        write(keyspace, to: &json)
        json.endObject()
        json.lineEnd()
        return json.take()
    }

    private func write(_ keyspace: Keyspace, to json: inout JSONWriter) {
        json.field("service", service)
        json.field("index", keyspace.serviceIndex(service))
        json.objects("instances", keyspace.instances(of: service).filter(filter.matches)) {
            $0.write(to: &$1)
        }
    }
}

/// An authorized read of a service, whose body the node takes from its cache.
public struct ServiceRead: Sendable {
    package let view: ServiceView
    /// A stream ends after this many states or this much time.
    package var maxItems: Int?, wait: Instant.TimeAmount?
}

extension ReadQuery {
    /// Responses with more instances are rendered off the event loop.
    static let maxInlineInstances = 2_000

    static func service(_ request: RequestContext) throws(Problem) -> ReadQuery {
        let view = try ServiceView(request, format: nil)
        let after = try request.parameters.number(.after, in: 0...UInt64.max)
        try request.parameters.require(.after, for: .wait)
        return ReadQuery(awaitedRow: .service(view.service)) { api, keyspace, traits, context, canWait in
            // Any other index ends the wait, because a higher one may be from another history.
            if canWait, after == keyspace.serviceIndex(view.service) { return .wait }
            var response = api.json(revision: keyspace.revision, traits: traits, context: context) { _ in }
            guard context.isOffloaded else {
                let count = keyspace.service(view.service)?.counts.total ?? 0
                return count > maxInlineInstances ? .offload : .service(response, ServiceRead(view: view))
            }
            response.body = view.render(keyspace)
            return .response(response)
        }
    }
}

extension HTTPAPI {
    func planServiceWatch(_ request: RequestContext) throws(Problem) -> Plan {
        let format: WatchFormat = prefersEventStream(request.http) ? .events : .lines
        let end = try streamEnd(request.parameters)
        let read = ServiceRead(
            view: try ServiceView(request, format: format), maxItems: end.most, wait: end.wait)
        let position: StreamPosition? = try position(request)
        let query = ReadQuery { api, keyspace, traits, context, _ in
            api.rejection(of: position, in: keyspace, traits: traits, context: context)
                ?? .service(
                    api.streamHead(format, revision: keyspace.revision, traits: traits, context: context),
                    read)
        }
        return .read(
            ReadPlan(
                target: .query(query), freshness: try freshness(request.parameters), traits: request.traits))
    }
}

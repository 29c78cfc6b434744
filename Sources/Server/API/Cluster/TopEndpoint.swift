// `GET /top`, which lists the sources of a node's load.

package import Admission
package import HTTP
import JSON
package import Primitives

/// The parameters of `GET /top`.
public struct TopQuery: Sendable, Equatable {
    enum Grouping: String, CaseIterable { case source, namespace, prefix }

    fileprivate static let defaultLimit: Int = 20
    fileprivate static let maxLimit: Int = 1_000

    let grouping: Grouping
    let limit: Int
}

private struct TopRow {
    let namespace: String
    var source: RateLimitKey?
    var prefix: [UInt8]?
    var usage: Flow.Usage = Flow.Usage()
    var waiting: Int = 0

    static func rows(of flows: [Flow], by grouping: TopQuery.Grouping) -> [TopRow] {
        var groups: [String: [[UInt8]?: TopRow]] = [:]
        func update(_ flow: Flow, _ prefix: [UInt8]?, _ change: (inout TopRow) -> Void) {
            change(
                &groups[flow.namespace, default: [:]][
                    prefix, default: TopRow(namespace: flow.namespace, prefix: prefix)])
        }
        switch grouping {
        case .source:
            return flows.map {
                TopRow(namespace: $0.namespace, source: $0.source, usage: $0.usage, waiting: $0.waiting)
            }
        case .namespace:
            for flow in flows {
                update(flow, nil) { row in
                    row.usage.add(flow.usage)
                    row.waiting += flow.waiting
                }
            }
        case .prefix:
            for flow in flows {
                for (prefix, cost) in flow.usage.prefixes {
                    update(flow, prefix) { $0.usage.cost = $0.usage.cost + cost }
                }
            }
        }
        return groups.values.flatMap(\.values)
    }

    func write(to json: inout JSONWriter, window: Instant.TimeAmount) {
        func perSecond(_ amount: Double) -> Double {
            (amount * 1e4 / Double(window.milliseconds)).rounded() / 10
        }
        json.beginObject()
        json.field("namespace", namespace)
        if case .user(let name)? = source { json.field("user", name) }
        if case .address(let address)? = source { json.field("address", address) }
        if let shown = prefix ?? usage.prefixes.first?.prefix { json.bytesField("prefix", shown) }
        json.field("cpu_percent", perSecond(Double(usage.cost.microseconds) / 1e4))
        if prefix == nil {
            json.field("requests_per_s", perSecond(Double(usage.requests)))
            json.field("rejected_per_s", perSecond(Double(usage.rejected)))
            json.field("waiting", waiting)
            json.field("longest_wait_ms", usage.longestWait.milliseconds)
        }
        json.endObject()
    }
}

extension RouteEntry {
    static let top: [RouteEntry] = [
        RouteEntry("getTop", .get, "/top", .authenticated, [.by, .limit]) { api, request throws(Problem) in
            let grouping: TopQuery.Grouping? = try request.parameters.choice(
                .by, of: TopQuery.Grouping.self, expected: "source, namespace or prefix")
            let limit: UInt64? = try request.parameters.number(.limit, in: 1...UInt64(TopQuery.maxLimit))
            let query: TopQuery = TopQuery(
                grouping: grouping ?? .source, limit: limit.map { Int($0) } ?? TopQuery.defaultLimit)
            return .local(
                LocalPlan(
                    view: .top(query),
                    freshness: ReadConsistency(
                        level: .stale(maxLag: nil, orLinearizable: false),
                        timeout: api.settings.limits.timeout),
                    traits: request.traits, target: request.target))
        }
        .priority(.administration)
        .parameter(.by, .init(.choice(TopQuery.Grouping.allCases.map(\.rawValue)), default: "source"))
        .parameter(.limit, .init(.count(upTo: TopQuery.maxLimit), default: "\(TopQuery.defaultLimit)"))
    ]
    .scope(.cluster)
}

extension HTTPAPI {
    package func render(
        _ query: TopQuery, flows: [Flow], window: Instant.TimeAmount, traits: RequestTraits,
        context: ResponseContext
    ) -> HTTP.Response {
        let rows: [TopRow] = TopRow.rows(of: flows, by: query.grouping)
            .filter { !$0.usage.isEmpty || $0.waiting > 0 }.sorted { $0.usage.cost > $1.usage.cost }
        return json(revision: context.revision, traits: traits, context: context) { json in
            json.beginObject()
            json.field("node", settings.nodeName)
            json.field("window_ms", window.milliseconds)
            json.name("items")
            json.beginArray()
            for row in rows.prefix(query.limit) { row.write(to: &json, window: window) }
            json.endArray()
            json.endObject()
        }
    }
}

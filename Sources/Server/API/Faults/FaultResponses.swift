// Responses to fault injection requests.

public import HTTP
import JSON
import Messaging
import Primitives

extension HTTPAPI {
    /// Renders the list of faults, or the result of a change.
    public func render(fault plan: FaultPlan, status: FaultStatus, context: ResponseContext) -> HTTP.Response
    {
        let code = status.isNew ? 201 : 200
        return json(status: code, revision: context.revision, traits: plan.traits, context: context) { json in
            json.beginObject()
            switch plan.action {
            case .list:
                json.name("items")
                json.beginArray()
                for item in status.items {
                    json.beginObject()
                    writeFields(of: item, to: &json)
                    write(hits: item.hits, to: &json)
                    json.endObject()
                }
                json.endArray()
                write(hits: status.total, to: &json)
            case .heal:
                json.field("healed", status.healed)
                writePropagation(status, to: &json)
            case .link, .groups, .oneWay, .pause, .slowDisk:
                if let item = status.items.first { writeFields(of: item, to: &json) }
                writePropagation(status, to: &json)
            }
            json.endObject()
        }
    }

    private func writePropagation(_ status: FaultStatus, to json: inout JSONWriter) {
        json.field("applied_on", status.appliedOn)
        json.field("unreachable", status.unreachable)
        json.field("refused", status.rejectedBy)
    }

    private func writeFields(of item: FaultStatus.Item, to json: inout JSONWriter) {
        json.field("id", item.id)
        switch item.kind {
        case .link(let from, let to, let effect):
            json.field("kind", "link")
            json.field("from", from)
            json.field("to", to)
            write(effect, to: &json)
        case .groups(let groups, let bridge):
            json.field("kind", "partition")
            json.name("groups")
            json.beginArray()
            for group in groups {
                json.beginArray()
                for name in group { json.string(name) }
                json.endArray()
            }
            json.endArray()
            json.field("bridge", bridge)
        case .oneWay(let from, let to):
            json.field("kind", "one_way")
            json.field("from", from)
            json.field("to", to)
        case .pause(let node):
            json.field("kind", "pause")
            json.field("node", node)
        case .slowDisk(let node, let delay):
            json.field("kind", "slow_disk")
            json.field("node", node)
            write(FaultDelay(minimum: delay, maximum: delay), to: &json)
        }
        json.field("expires_at", item.expires.rfc3339)
        json.field("expires_in_ms", max(0, item.remaining.milliseconds))
    }

    private func write(_ effect: LinkEffect, to json: inout JSONWriter) {
        json.field("drop", effect.drop)
        if let delay = effect.delay { write(delay, to: &json) }
        json.field("duplicate", effect.duplicate)
        json.field("reorder", effect.reorder)
        json.field("block", effect.blocks)
        json.field("seed", effect.seed)
    }

    private func write(_ delay: FaultDelay, to json: inout JSONWriter) {
        json.name("delay_ms")
        json.beginObject()
        json.field("min", Double(delay.minimum.microseconds) / 1000)
        json.field("max", Double(delay.maximum.microseconds) / 1000)
        json.field("dist", delay.distribution.rawValue)
        json.endObject()
    }

    private func write(hits: FaultHits, to json: inout JSONWriter) {
        json.name("hits")
        json.beginObject()
        json.field("seen", hits.seen)
        for (kind, count) in hits.byKind { json.field(kind, count) }
        json.endObject()
    }

    /// Writes the summary of active faults for `/state` and `/health`.
    func write(faults: FaultStatus, to json: inout JSONWriter) {
        json.name("faults")
        json.beginObject()
        json.field("active", faults.items.count)
        json.field("ids", faults.items.map(\.id))
        write(hits: faults.total, to: &json)
        json.endObject()
    }
}

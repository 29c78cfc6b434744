// Global snapshots. States and logged messages are in one replicated state, so one read is a consistent cut.

import HTTP
import JSON
import Primitives
import Store

extension RouteEntry {
    static let snapshots: [RouteEntry] = [
        RouteEntry("snapshotState", .post, "/state/snapshot", .read(.participants), [.timeout]) {
            api, request throws(Problem) in
            let query: ReadQuery = ReadQuery { api, keyspace, traits, context, _ in
                guard context.isOffloaded else { return .offload }
                return .response(api.snapshot(of: keyspace, traits, context))
            }
            return .read(
                ReadPlan(
                    target: .query(query), freshness: try api.freshness(request.parameters),
                    traits: request.traits))
        }
        .unlogged()
        .errors(.contentTooLarge)
    ]
    .scope(.namespace)
}

extension HTTPAPI {
    private static let maxSnapshotBytes: Int = 64 << 20

    fileprivate func snapshot(of keyspace: Keyspace, _ traits: RequestTraits, _ context: ResponseContext)
        -> HTTP.Response
    {
        guard keyspace.hasInboxes else {
            return problem(.upgradeUnfinished, traits: traits, context: context)
        }
        let inboxes: [Inbox] = keyspace.inboxes(limit: .max)
        let names: [String] = keyspace.participants(limit: .max).map(\.name) + inboxes.map(\.name) + nodeNames
        let processes: [MessageRecipient] = Set(names.map { Array($0.utf8) }).sorted {
            $0.lexicographicallyPrecedes($1)
        }.map { recipient(String(decoding: $0, as: UTF8.self)) }
        var channels: [[UInt8]: [(to: String, item: InboxItem)]] = [:]
        var bytes: Int = inboxes.reduce(0) { $0 + (keyspace.publishedState(of: $1.name)?.body.count ?? 0) }
        for inbox in inboxes where bytes <= Self.maxSnapshotBytes {
            keyspace.forEachStoredMessage(in: inbox) { message in
                let item: InboxItem = InboxItem(message)
                if item.gap == nil {
                    channels[Array("\(item.from)->\(inbox.name)".utf8), default: []].append(
                        (inbox.name, item))
                }
                bytes += item.body.count + 256
                return true
            }
        }
        guard bytes <= Self.maxSnapshotBytes else {
            let detail: String =
                "the states and unconsumed messages exceed \(Self.maxSnapshotBytes >> 20) MiB"
            return problem(.contentTooLarge, detail: detail, traits: traits, context: context)
        }
        let open: [String] = inboxes.filter { $0.linkProcess != 0 }.map { "*->\($0.name)" }
        return json(revision: keyspace.revision, traits: traits, context: context) { json in
            json.beginObject()
            json.field("id", String(keyspace.appliedIndex.rawValue))
            json.field("complete", open.isEmpty)
            writeStates(of: processes, in: keyspace, to: &json)
            write(channels: channels, to: &json)
            json.field("missing", [String]())
            json.field("open", open)
            json.endObject()
        }
    }

    private func writeStates(
        of processes: [MessageRecipient], in keyspace: Keyspace, to json: inout JSONWriter
    ) {
        json.name("states")
        json.beginObject()
        for process in processes {
            let home: String? = process.isNode ? process.inbox : keyspace.participant(process.inbox)?.home
            json.name(process.inbox)
            json.beginObject()
            if let home { json.field("home", home) } else { json.field("expired", true) }
            write(state: keyspace.publishedState(of: process.inbox), to: &json)
            json.endObject()
        }
        json.endObject()
    }

    private func write(channels: [[UInt8]: [(to: String, item: InboxItem)]], to json: inout JSONWriter) {
        json.name("channels")
        json.beginObject()
        for (name, messages) in channels.sorted(by: { $0.key.lexicographicallyPrecedes($1.key) }) {
            json.name(String(decoding: name, as: UTF8.self))
            json.beginArray()
            for (recipient, item) in messages {
                json.beginObject()
                json.field("id", item.id.description)
                json.field("from", item.from)
                json.field("to", recipient)
                json.field("channel", item.channel)
                json.bytesField("body", item.body)
                json.field("in_inbox", true)
                if let order = item.order { json.field("order", order) }
                write(item.stamp, to: &json)
                json.endObject()
            }
            json.endArray()
        }
        json.endObject()
    }
}

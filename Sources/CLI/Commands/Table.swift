// Prints lists as tables on a terminal. With --json or without a terminal, they are printed as JSON
// instead.

import ArgumentParser
import CLISupport
import Glibc
import JSON
import ParleyClient
import Primitives

/// The output options of the commands that list items.
struct TableOptions: ParsableArguments {
    @Flag(help: "Print a table even if standard output is not a terminal.") var table = false
}

/// The table layout of a list.
struct Table {
    enum Paging { case none, cursor, afterID }

    /// The singular noun for one listed item, such as "lock".
    let noun: String
    /// Each column's title and JSON path; `holder.owner` is a nested field.
    let columns: [(title: String, path: String)]
    /// The JSON field by whose values the table's summary line counts the items.
    var state = "state"
    /// The labels for boolean values.
    var booleanLabels = (yes: "yes", no: "no")
    /// The name of the response's JSON field that holds the items.
    var items = "items"
    /// How the list continues after a page.
    var paging: Paging = .cursor
    /// The paths of fields whose presence matters even if their text is empty.
    var flags: Set<String> = []
    /// The JSON field whose elements get rows of their own below their item.
    var children: String?

    /// The maximum number of rows shown; the summary counts all items.
    private static let maxRows = 1_000

    func print(_ listing: Listing) {
        var rows: [[String]] = [columns.map(\.title)]
        var counts: [(state: String, count: Int)] = []
        let total: Int = listing.items.count
        for item in listing.items.prefix(Self.maxRows) {
            for row in [item] + (children.flatMap { item.items($0) } ?? []) {
                rows.append(columns.map { cell(row, $0.path) })
            }
        }
        for item in listing.items where item[state] != nil {
            let text = cell(item, state)
            if let index = counts.firstIndex(where: { $0.state == text }) {
                counts[index].count += 1
            } else {
                counts.append((text, 1))
            }
        }
        var text = total > 0 ? Terminal.table(rows) : ""
        if total > Self.maxRows { text += "… and \(total - Self.maxRows) more: use --json to see all\n" }
        text += total == 0 ? "no \(noun)s" : "\(total) \(noun)\(total == 1 ? "" : "s")"
        let parts = counts.map { "\($0.count) \($0.state)" }
        if !parts.isEmpty { text += ": " + parts.joined(separator: ", ") }
        if let cursor = listing.next { text += "; next page: --cursor \(cursor)" }
        Terminal.write(text + "\n", to: STDOUT_FILENO)
    }

    /// Formats one cell as a single line, with control characters escaped.
    func cell(_ item: JSONValue, _ path: String) -> String {
        let names = path.split(separator: ".").map(String.init)
        let parent = names.dropLast().reduce(Optional(item)) { value, name in value?[name] }
        guard let parent, let name = names.last else { return "-" }
        if let elements = parent.elements {
            // Only the elements in the item's own state explain that state.
            let relevant = elements.filter { $0["status"] == item["status"] }
            return text(.array(relevant.compactMap { $0[name] }.filter { $0 != .string("") }))
        }
        if flags.contains(path), parent[name] == .string("") { return booleanLabels.yes }
        guard let value = parent[name] else {
            return parent.bytes(name).map { Terminal.printable($0) } ?? "-"
        }
        if name.hasSuffix("_ms"), let milliseconds = value.double { return formatDuration(milliseconds) }
        return text(value)
    }

    private func text(_ value: JSONValue) -> String {
        switch value {
        case .null: "-"
        case .bool(let value): value ? booleanLabels.yes : booleanLabels.no
        case .string(let text): text.isEmpty ? "-" : Terminal.printable(Array(text.utf8))
        case .array(let elements): elements.isEmpty ? "-" : elements.map(text).joined(separator: ",")
        default: Terminal.printable(value.serialized())
        }
    }
}

/// Reads a list, and prints it as a table or as JSON. `maxItems` is the limit of a request without pages.
@discardableResult func list(
    _ request: ParleyRequest, as table: Table, _ output: TableOptions, _ connection: ClientOptions,
    page: PageOptions? = nil, maxItems: (count: Int, option: String)? = nil,
    waiting: Instant.TimeAmount = .zero, footer: (Listing) -> String = { _ in "" }
) throws(CommandFailure) -> Listing {
    var client: ClusterClient<CurlTransport> = try connection.client(waiting: waiting)
    let listing: Listing = try Listing(request, as: table, page, from: &client)
    if !connection.json, output.table || Terminal.isInteractive {
        table.print(listing)
        Terminal.write(footer(listing), to: STDOUT_FILENO)
    } else {
        printResponse(listing.json)
        if let next = listing.next {
            printWarning("the list continues: use --cursor \(next), or omit --limit")
        }
    }
    // A queue reports how many messages it has.
    if let maxItems, listing.items.count >= maxItems.count,
        listing["ready"]?.unsigned ?? .max > UInt64(listing.items.count)
    {
        let shown: String = formatCount(maxItems.count, table.noun)
        printWarning("only \(shown) shown, and more may exist: raise \(maxItems.option)")
    }
    return listing
}

extension Table {
    static let locks = Table(
        noun: "lock",
        columns: [
            ("LOCK", "name"), ("HELD", "held"), ("OWNER", "holder.owner"), ("USER", "holder.user"),
            ("LEFT", "holder.remaining_ms"),
            ("HOLDERS", "holder_count"), ("WAITING", "queue_length"),
        ], state: "held", booleanLabels: ("held", "free"))
    static let elections = Table(
        noun: "election",
        columns: [
            ("ELECTION", "name"), ("LEADER", "leader.candidate"), ("USER", "leader.user"),
            ("VALUE", "leader.value"), ("LEFT", "leader.remaining_ms"), ("WAITING", "queue_length"),
        ])
    static let semaphores = Table(
        noun: "semaphore",
        columns: [
            ("SEMAPHORE", "name"), ("PERMITS", "permits"), ("HELD", "held"), ("FREE", "available"),
            ("HOLDERS", "holder_count"), ("WAITING", "queue_length"),
        ])
    static let queues = Table(
        noun: "queue",
        columns: [
            ("QUEUE", "name"), ("READY", "ready"), ("IN FLIGHT", "in_flight"), ("DELAYED", "delayed"),
            ("DEAD", "dead"), ("DROPPED", "dropped"), ("EXPIRED", "expired"),
        ])
    static let messages = Table(
        noun: "message",
        columns: [
            ("MESSAGE", "id"), ("ENQUEUED", "enqueued_at"), ("ATTEMPT", "attempt"), ("PRIORITY", "priority"),
            ("BODY", "body"),
        ], paging: .none)
    static let barriers = Table(
        noun: "barrier",
        columns: [
            ("BARRIER", "name"), ("PARTIES", "parties"), ("ARRIVED", "arrived"), ("GENERATION", "generation"),
            ("BROKEN", "broken"),
        ])
    static let groups = Table(
        noun: "group",
        columns: [
            ("GROUP", "name"), ("PARTITIONS", "partitions"), ("STRATEGY", "strategy"),
            ("GENERATION", "generation"), ("SETTLED", "settled"), ("MOVING", "moving"),
        ], state: "settled", booleanLabels: ("settled", "moving"))
    static let services = Table(
        noun: "service",
        columns: ["name", "passing", "warning", "critical", "tags"].map { ($0.uppercased(), $0) })
    static let instances = Table(
        noun: "instance",
        columns: ["id", "address", "port", "status", "tags", "node", "maintenance"].map {
            ($0.uppercased(), $0)
        } + [("OUTPUT", "checks.output")],
        state: "status", items: "instances", paging: .none, flags: ["maintenance"])
    static let tasks = Table(
        noun: "task",
        columns: [
            ("TASK", "id"), ("STATE", "state"), ("KIND", "kind"), ("ATTEMPTS", "attempts"),
            ("WORKER", "worker"), ("ADDED", "created_at"), ("FINISHED", "finished_at"), ("CAUSE", "cause"),
        ])
    static let taskCounts = Table(
        noun: "kind",
        columns: ["kind", "waiting", "ready", "claimed", "completed", "failed", "cancelled"].map {
            ($0.uppercased(), $0)
        })
    static let schedules = Table(
        noun: "schedule",
        columns: [
            ("SCHEDULE", "schedule"), ("TIMES", "cron"), ("KIND", "task.kind"), ("NEXT", "next"),
            ("SKIPPED", "skipped"), ("ZONE", "time_zone"), ("PAUSED", "paused"),
        ])
    static let workers = Table(
        noun: "worker",
        columns: [
            ("WORKER", "worker"), ("TASKS", "claims"), ("AT MOST", "capacity"), ("LABELS", "labels"),
            ("SINCE", "registered_at"),
        ])
    static let jobs = Table(
        noun: "job",
        columns: [
            ("JOB", "id"), ("STATE", "state"), ("DONE", "done"), ("OF", "of"), ("CLAIMED", "claimed"),
            ("OPEN", "open"), ("BEGUN", "created_at"),
        ])
    static let participants = Table(
        noun: "participant",
        columns: [("PARTICIPANT", "participant"), ("HOME", "home"), ("SINCE", "registered_at")])
    static let events = Table(
        noun: "event",
        columns: [
            ("EVENT", "id"), ("TOPIC", "topic"), ("FROM", "origin"), ("AGE", "age_ms"), ("BODY", "body"),
        ], paging: .afterID)
    static let faults = Table(
        noun: "fault",
        columns: [
            ("FAULT", "id"), ("KIND", "kind"), ("FROM", "from"), ("TO", "to"), ("GROUPS", "groups"),
            ("NODE", "node"), ("HEALS IN", "expires_in_ms"), ("HITS", "hits"),
        ], state: "kind", paging: .none)
    static let inbox = Table(
        noun: "message",
        columns: [
            ("MESSAGE", "id"), ("FROM", "from"), ("CHANNEL", "channel"), ("TIME", "time"), ("BODY", "body"),
            ("NOTE", "reason"),
        ], paging: .none)
    static let users = Table(
        noun: "user",
        columns: [
            ("USER", "name"), ("ROLES", "roles"), ("PASSWORD", "has_password"), ("SINCE", "created_at"),
            ("SUSPENDED", "suspended_at"),
        ])
    static let roles = Table(noun: "role", columns: [("ROLE", "name"), ("GRANTS", "grants")])
    static let issuers = Table(
        noun: "issuer",
        columns: [("ISSUER", "name"), ("URL", "url"), ("AUDIENCE", "audience"), ("CLIENT", "client_id")])
    static let bindings = Table(
        noun: "binding",
        columns: [
            ("BINDING", "name"), ("ISSUER", "issuer"), ("USER", "user"), ("TTL", "ttl"), ("CLAIMS", "claims"),
            ("GROUPS", "groups"),
        ])
    static let limits = Table(
        noun: "limit",
        columns: [
            ("USER", "user"), ("REQUESTS/S", "requests_per_s"), ("BYTES/S", "bytes_per_s"),
            ("CONNECTIONS", "connections"), ("WATCHES", "watches"), ("WAITERS", "waiters"),
        ])
    static let namespaces = Table(
        noun: "namespace",
        columns: [
            ("NAME", "name"), ("STATE", "state"), ("SHARDS", "shards"), ("REPLICAS", "replicas"),
            ("NODES", "nodes"),
            ("JOINING", "joining"), ("LEAVING", "leaving"), ("AVAILABILITY", "availability"),
            ("LEADER", "leader"), ("BYTES", "size_bytes"), ("REQUESTS/S", "requests_per_second"),
        ], children: "groups")
    static let quotas = Table(
        noun: "quota", columns: [("PREFIX", "prefix"), ("BYTES", "bytes"), ("AT MOST", "max_bytes")])
    static let audit = Table(
        noun: "request",
        columns: [
            ("TIME", "time"), ("NODE", "node"), ("USER", "user"), ("FROM", "address"),
            ("NAMESPACE", "namespace"), ("METHOD", "method"), ("ROUTE", "route"), ("NAME", "name"),
            ("PREFIX", "parameters.prefix"), ("REVISION", "revision"), ("STATUS", "status"),
            ("PROBLEM", "problem"), ("UNSURE", "keys_unknown"), ("ITEMS", "items"),
        ], state: "status", paging: .none)
    static let tokens = Table(
        noun: "token",
        columns: [
            ("TOKEN", "id"), ("USER", "user"), ("NAME", "name"), ("ROLES", "roles"), ("PREFIX", "prefix"),
            ("ENDS", "expires_at"), ("LAST USED", "last_used_at"),
        ])
    static let gossipMembers = Table(
        noun: "node",
        columns: [
            ("NODE", "name"), ("STATE", "state"), ("FOR", "since_ms"), ("SUSPECTED BY", "suspected_by"),
            ("ROUND TRIP", "rtt_ms"),
        ], items: "members", paging: .none)
    static let diagnoses = Table(
        noun: "node",
        columns: [
            ("NODE", "name"), ("DIAGNOSIS", "diagnosis"), ("REACHED", "reach"), ("VERDICT", "verdict"),
            ("HEARD", "heard_ms"), ("MISSED", "missed"),
        ], state: "diagnosis", items: "members", paging: .none)
}

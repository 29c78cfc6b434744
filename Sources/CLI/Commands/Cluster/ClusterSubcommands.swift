import ArgumentParser
import CLISupport
import Glibc
import JSON
import ParleyClient
import Primitives

struct StatusCommand: ClientCommand {
    static let configuration = CommandConfiguration(
        commandName: "status",
        abstract: "Show the state that each node reports.",
        discussion: """
            Queries each endpoint and each member that the endpoints know. Exits with 5 if no node \
            responds, and with 1 if only some do or if one belongs to another cluster.
            """)

    @OptionGroup(title: "Connection") var connection: ClientOptions

    func perform() throws -> [NodeStatus] { try withClient { try $0.status() } }

    func show(_ nodes: [NodeStatus]) throws {
        if connection.json { printResponse(json(nodes)) } else { printTable(nodes) }
        var failures = nodes.filter(\.isForeign).map {
            $0.failure ?? "a node of another bootstrap or restore responds at \($0.endpoint.url)"
        }
        let unreachable = nodes.filter { $0.report == nil && !$0.isForeign && !$0.isReadyWithoutAccess }.map {
            "\($0.name.isEmpty ? $0.endpoint.url : $0.name) (\($0.failure ?? ""))"
        }
        if !unreachable.isEmpty { failures.append("no response from \(unreachable.joined(separator: ", "))") }
        guard failures.isEmpty else { throw CommandFailure(.failure, failures.joined(separator: "; ")) }
    }

    private func printTable(_ nodes: [NodeStatus]) {
        var rows = [
            ["NODE", "URL", "STATE", "TERM", "LEADER", "REVISION", "COMMITTED", "HEALTH", "ANSWERED IN"]
        ]
        for node in nodes {
            guard let report = node.report else {
                let state =
                    node.isForeign
                    ? "wrong node" : node.isReadyWithoutAccess ? "ready, no access" : "no response"
                rows.append([node.name.isEmpty ? "?" : node.name, node.endpoint.url, state])
                continue
            }
            func number(_ value: UInt64?) -> String { value.map { "\($0)" } ?? "-" }
            rows.append([
                node.name, node.endpoint.url,
                report.outOfServiceReason == nil ? state(node.name, report) : "out of service",
                number(report.term),
                report.leader ?? "none", number(report.revision), number(report.commitIndex),
                report.health ?? "-", "\(report.elapsed.milliseconds) ms",
            ])
        }
        Terminal.write(Terminal.table(rows), to: STDOUT_FILENO)
        for node in nodes {
            if let reason = node.report?.outOfServiceReason {
                Terminal.line(reason)
            } else if let failure = node.report?.quorumFailure {
                Terminal.line("\(node.name): \(failure)")
            }
        }
    }

    private func state(_ name: String, _ report: NodeReport) -> String {
        guard let leader = report.leader else { return "no leader" }
        return leader == name ? "leader" : "follower"
    }

    private func json(_ nodes: [NodeStatus]) -> [UInt8] {
        var writer = JSONWriter()
        writer.beginObject()
        writer.name("nodes")
        writer.beginArray()
        for node in nodes {
            writer.beginObject()
            writer.field("name", node.name)
            writer.field("url", node.endpoint.url)
            if let failure = node.failure { writer.field("failure", failure) }
            if let report = node.report { write(report, node.name, into: &writer) }
            writer.endObject()
        }
        writer.endArray()
        writer.endObject()
        return writer.take()
    }

    private func write(_ report: NodeReport, _ name: String, into writer: inout JSONWriter) {
        writer.field("state", state(name, report))
        if let term = report.term { writer.field("term", term) }
        if let leader = report.leader { writer.field("leader", leader) }
        if let revision = report.revision { writer.field("revision", revision) }
        if let index = report.commitIndex { writer.field("commit_index", index) }
        if let health = report.health { writer.field("health", health) }
        if let failure = report.quorumFailure { writer.field("quorum_failure", failure) }
        if let reason = report.outOfServiceReason { writer.field("out_of_service", reason) }
        writer.field("answered_in_us", report.elapsed.microseconds)
    }
}

struct LeaderCommand: ClientCommand {
    static let configuration = CommandConfiguration(
        commandName: "leader", abstract: "Print the leader's name, URL and term.",
        discussion: "Exits with 5 if there is no leader.")

    @OptionGroup(title: "Connection") var connection: ClientOptions

    func perform() throws -> Leader { try withClient { try $0.leader() } }

    func show(_ leader: Leader) {
        if connection.json { return printResponse(leader.body) }
        Terminal.line("\(leader.name)\t\(leader.url)\tterm \(leader.term)")
    }
}

struct Transfer: ClientCommand {
    static let configuration = CommandConfiguration(
        commandName: "transfer", abstract: "Transfer leadership to another member.",
        discussion:
            """
            Without a name, picks the member with the most up-to-date log. Returns once that member is the \
            leader.
            """
    )

    @Argument(help: ArgumentHelp("The new leader.", valueName: "name")) var to: String?
    @OptionGroup(title: "Connection") var connection: ClientOptions

    typealias Response = (from: String, to: String, term: UInt64, body: [UInt8])

    func perform() throws -> Response { try withClient { try $0.transferLeadership(to: to) } }

    func show(_ result: Response) {
        if connection.json { return printResponse(result.body) }
        let before = result.to == result.from ? " already" : ", after \(result.from)"
        Terminal.line("\(result.to) leads in term \(result.term)\(before)")
    }
}

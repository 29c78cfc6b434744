import ArgumentParser
import CLISupport
import JSON
import ParleyClient
import Primitives

struct FaultSubcommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "fault",
        abstract: "Inject faults: degrade links and disks, partition or pause nodes.",
        discussion: """
              parley fault link n1 '*' --drop 0.3 --delay 20ms..200ms --ttl 60s
              parley fault partition n1 / n2,n3 --ttl 30s
              parley fault pause n1 --for 5s
              parley fault disk n1 --delay 200ms --ttl 30s
              parley fault list
              parley fault heal

            Nodes accept faults only if they were started with --enable-faults. Each fault is sent to all \
            nodes, and heals automatically when it expires.
            """,
        subcommands: [LinkFault.self, Partition.self, Pause.self, SlowDisk.self, Show.self, Heal.self],
        defaultSubcommand: Show.self)

    struct LinkFault: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "link",
            abstract: "Drop, delay, duplicate or block messages from one node to another.")
        @Argument(help: "The sending node, or '*' for every node.") var from: String
        @Argument(help: "The receiving node, or '*' for every node.") var to: String
        @Option(help: ArgumentHelp("The probability of dropping a message.", valueName: "0…1")) var drop:
            Double?
        @Option(
            help: ArgumentHelp("The added delay: 50ms, or 20ms..200ms.", valueName: "time"))
        var delay: DelayRange?
        @Option(
            help: ArgumentHelp(
                "The delay distribution: uniform, normal or pareto.", valueName: "distribution")
        )
        var dist: String?
        @Option(help: ArgumentHelp("The probability of duplicating a message.", valueName: "0…1"))
        var duplicate: Double?
        @Option(help: ArgumentHelp("The probability of reordering a message.", valueName: "0…1"))
        var reorder: Double?
        @Flag(help: "Drop all messages.") var block = false
        @Option(help: ArgumentHelp("The random seed.", valueName: "number")) var seed: UInt64?
        @Option(help: ArgumentHelp("How long the fault lasts, up to 10m.", valueName: "time"))
        var ttl: DurationArgument
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func validate() throws {
            for (name, probability) in [("drop", drop), ("duplicate", duplicate), ("reorder", reorder)] {
                guard let probability, !(0...1).contains(probability) else { continue }
                throw ValidationError("--\(name) \(probability): it must be from 0 to 1")
            }
            guard dist == nil || delay != nil else {
                throw ValidationError("--dist needs --delay")
            }
        }

        func request() -> ParleyRequest {
            var json = JSONWriter()
            json.beginObject()
            for (name, probability) in [("drop", drop), ("duplicate", duplicate), ("reorder", reorder)] {
                if let probability { json.field(name, probability) }
            }
            if let delay {
                json.name("delay_ms")
                json.beginObject()
                json.field("min", Double(delay.minimum.microseconds) / 1000)
                json.field("max", Double(delay.maximum.microseconds) / 1000)
                if let dist { json.field("dist", dist) }
                json.endObject()
            }
            if block { json.field("block", true) }
            if let seed { json.field("seed", seed) }
            json.endObject()
            let path =
                "/faults/links/\(percentEncoded(from.rawBytes))/\(percentEncoded(to.rawBytes))"
            return .json("PUT", path, query: durationQueryItems(("ttl", ttl)), json.take())
        }
    }

    struct Partition: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "partition",
            abstract: "Partition groups of nodes, in both directions or in one.",
            discussion: """
                  parley fault partition n1 / n2,n3 --ttl 30s
                  parley fault partition n1 / n2 --one-way --ttl 30s

                Nodes that are not listed form one more group.
                """)
        @Argument(help: "Groups separated by /, each a comma-separated list of nodes.") var groups: [String]
        @Option(help: ArgumentHelp("Nodes that can reach all groups.", valueName: "node,…")) var bridge:
            String?
        @Flag(help: "Block only messages from the first group to the second.") var oneWay = false
        @Option(help: ArgumentHelp("How long the partition lasts, up to 10m.", valueName: "time"))
        var ttl: DurationArgument
        @OptionGroup(title: "Connection") var connection: ClientOptions

        private var split: [[String]] {
            groups.joined(separator: ",").split(separator: "/", omittingEmptySubsequences: false).map(names)
        }

        private func names(_ text: some StringProtocol) -> [String] {
            text.split(whereSeparator: { $0 == "," || $0 == " " }).map { String($0) }
        }

        func validate() throws {
            guard split.allSatisfy({ !$0.isEmpty }) else {
                throw ValidationError("a group has no nodes: write n1 / n2,n3")
            }
            guard !oneWay || split.count == 2 && bridge == nil else {
                throw ValidationError("--one-way takes two groups, and no --bridge")
            }
        }

        func request() -> ParleyRequest {
            var json = JSONWriter()
            json.beginObject()
            if oneWay {
                for (name, group) in zip(["from", "to"], split) { write(group, named: name, to: &json) }
            } else {
                json.name("groups")
                json.beginArray()
                for group in split { write(group, named: nil, to: &json) }
                json.endArray()
                if let bridge { write(names(bridge), named: "bridge", to: &json) }
            }
            json.endObject()
            return .json("POST", "/faults/partition", query: durationQueryItems(("ttl", ttl)), json.take())
        }

        private func write(_ names: [String], named name: String?, to json: inout JSONWriter) {
            if let name { json.name(name) }
            json.beginArray()
            for name in names { json.string(name) }
            json.endArray()
        }
    }

    struct Pause: RequestCommand {
        static let configuration = CommandConfiguration(commandName: "pause", abstract: "Pause a node.")
        @Argument(help: "The node.") var node: String
        @Option(help: ArgumentHelp("How long to pause the node, up to 60s.", valueName: "time")) var `for`:
            DurationArgument
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest {
            let path = "/faults/nodes/\(percentEncoded(node.rawBytes))/pause"
            return ParleyRequest("POST", path, query: durationQueryItems(("for", `for`)))
        }
    }

    struct SlowDisk: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "disk", abstract: "Delay a node's disk writes.")
        @Argument(help: "The node.") var node: String
        @Option(help: ArgumentHelp("The added delay, up to 10s.", valueName: "time")) var delay:
            DurationArgument
        @Option(help: ArgumentHelp("How long the fault lasts, up to 10m.", valueName: "time"))
        var ttl: DurationArgument
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest {
            let path = "/faults/nodes/\(percentEncoded(node.rawBytes))/disk"
            return ParleyRequest("POST", path, query: durationQueryItems(("delay", delay), ("ttl", ttl)))
        }
    }

    struct Show: ListCommand {
        static let configuration = CommandConfiguration(
            commandName: "list", abstract: "List the active faults and how often each has taken effect.")
        static let table: Table = Table(
            noun: "fault",
            columns: [
                ("FAULT", "id"), ("KIND", "kind"), ("FROM", "from"), ("TO", "to"), ("GROUPS", "groups"),
                ("NODE", "node"), ("HEALS IN", "expires_in_ms"), ("HITS", "hits"),
            ], state: "kind", paging: .none)
        @OptionGroup var output: TableOptions
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest { ParleyRequest("GET", "/faults") }
    }

    struct Heal: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "heal", abstract: "Remove one fault, or all of them.")
        @Argument(help: "The fault's id. (default: all)") var id: String?
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest {
            let path = id.map { "/faults/" + percentEncoded($0.rawBytes) } ?? "/faults"
            return ParleyRequest("DELETE", path)
        }
    }
}

/// A fixed delay or a range of delays: `50ms`, `20ms..200ms`.
struct DelayRange: ExpressibleByArgument, Equatable {
    var minimum: Instant.TimeAmount
    var maximum: Instant.TimeAmount

    init?(argument: String) {
        guard let dots = argument.firstRange(of: "..") else {
            guard let both = DurationArgument(argument: argument) else { return nil }
            (minimum, maximum) = (both.span, both.span)
            return
        }
        guard let minimum = DurationArgument(argument: String(argument[..<dots.lowerBound])),
            let maximum = DurationArgument(argument: String(argument[dots.upperBound...])),
            minimum.span <= maximum.span
        else { return nil }
        (self.minimum, self.maximum) = (minimum.span, maximum.span)
    }
}

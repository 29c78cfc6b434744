import ArgumentParser
import JSON
import ParleyClient

struct ClockSubcommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "clock",
        abstract: "Show, advance and compare a node's physical and logical clocks.",
        discussion: """
              parley clock show
              parley clock observe '{"lamport":900}'
              parley clock compare '{"vector":{"n1":2}}' '{"vector":{"n2":1}}'

            Uses the clocks of the first endpoint that responds.
            """,
        subcommands: [Show.self, Now.self, Skew.self, Tick.self, Observe.self, Compare.self],
        defaultSubcommand: Show.self)

    struct Show: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "show", abstract: "Show all clocks of a node.")
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() -> ParleyRequest { ParleyRequest("GET", "/clock") }
    }

    struct Now: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "now", abstract: "Show a node's time and its uncertainty interval.")
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() -> ParleyRequest { ParleyRequest("GET", "/clock/now", query: [("uncertainty", nil)]) }
    }

    struct Skew: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "skew", abstract: "Show the clock skew between the nodes.")
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() -> ParleyRequest { ParleyRequest("GET", "/clock/skew") }
    }

    struct Tick: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "tick",
            abstract: "Advance the node's logical clocks for a local event, and show the clocks.")
        @OptionGroup(title: "Connection") var connection: ClientOptions
        func request() -> ParleyRequest { ParleyRequest("POST", "/clock/tick") }
    }

    struct Observe: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "observe",
            abstract: "Merge a received message's timestamp into the node's clocks, and show the clocks.")
        @Argument(help: "The timestamp: JSON with one or more of lamport, hlc and vector.")
        var stamp: String
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func request() -> ParleyRequest { .json("POST", "/clock/observe", stamp.rawBytes) }
    }

    struct Compare: RequestCommand {
        static let configuration = CommandConfiguration(
            commandName: "compare",
            abstract: "Show whether one timestamp is before, after, concurrent with or equal to another.")
        @Argument(help: "A timestamp.") var one: String
        @Argument(help: "Another timestamp.") var other: String
        @OptionGroup(title: "Connection") var connection: ClientOptions

        func validate() throws { for stamp in [one, other] { _ = try stampJSON(stamp) } }

        func request() throws -> ParleyRequest {
            var json = JSONWriter()
            json.beginObject()
            for (name, stamp) in [("a", one), ("b", other)] {
                json.name(name)
                json.value(try stampJSON(stamp))
            }
            json.endObject()
            return .json("POST", "/clock/compare", json.take())
        }
    }
}

private func stampJSON(_ text: String) throws -> JSONValue {
    do throws(JSONError) {
        return try JSONValue(parsing: text)
    } catch {
        throw ValidationError("'\(text)' is not JSON: \(error)")
    }
}

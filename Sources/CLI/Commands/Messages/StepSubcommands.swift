import ArgumentParser
import JSON
import ParleyClient
import Primitives

struct ParticipantStepSubcommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "step",
        abstract: "In one atomic step, consume a participant's messages, update its state and send messages.",
        discussion: """
              parley participant step a --state '{"balance":90}' --send b=10
              parley participant step b --take 01JDABCDEFGHJKMNPQRSTVWXYZ --state 10

            A snapshot sees either all of a step or none of it.
            """)

    @Argument(help: "The participant's name.") var name: String
    @Option(help: ArgumentHelp("A message to consume; may be repeated.", valueName: "id"))
    var take: [String] = []
    @Option(help: "The participant's new state, as JSON of up to 64 KiB.") var state: String?
    @Option(help: ArgumentHelp("A recipient and a message; may be repeated.", valueName: "name=text"))
    var send: [String] = []
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func run() throws {
        var json = JSONWriter()
        json.beginObject()
        json.name("take")
        json.beginArray()
        for id in take { json.string(id) }
        json.endArray()
        if let state {
            json.name("state")
            json.raw(state.utf8)
        }
        json.name("send")
        json.beginArray()
        for message in send {
            guard let middle = message.firstIndex(of: "=") else {
                throw ValidationError("--send \(message): expected the form name=text")
            }
            json.beginObject()
            json.field("to", String(message[..<middle]))
            json.field("body", String(message[middle...].dropFirst()))
            json.endObject()
        }
        json.endArray()
        json.endObject()
        try sendAndPrint(
            .json("POST", ParleyRequest.path("/participants", name, "/step"), json.take()), connection)
    }
}

struct ParticipantSnapshot: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "snapshot",
        abstract: "Take a consistent global snapshot of all participants' states and in-flight messages.",
        discussion: """
              parley participant snapshot --timeout 2s

            No participant is paused, yet the snapshot never shows a message as received but not sent. \
            Those that do not respond in time are listed under missing.
            """)

    @OptionGroup(title: "Connection") var connection: ClientOptions

    func run() throws { try sendAndPrint(ParleyRequest("POST", "/state/snapshot"), connection) }
}

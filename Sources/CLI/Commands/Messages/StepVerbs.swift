import ArgumentParser
import JSON
import ParleyClient
import Primitives

/// A step of a participant.
struct ParticipantStepVerb: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "step",
        abstract: "Take messages out, show another state and send messages, all at once or not at all.",
        discussion: """
              parley participant step a --state '{"balance":90}' --send b=10
              parley participant step b --take 01JDABCDEFGHJKMNPQRSTVWXYZ --state 10

            No snapshot falls between the parts of a step.
            """)

    @Argument(help: "Its name.") var name: String
    @Option(help: ArgumentHelp("A message in its inbox; may be repeated.", valueName: "id"))
    var take: [String] = []
    @Option(help: "The state, as JSON of up to 64 KiB.") var state: String?
    @Option(help: ArgumentHelp("To whom, and what is said; may be repeated.", valueName: "name=text"))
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
        for letter in send {
            guard let middle = letter.firstIndex(of: "=") else {
                throw ValidationError("--send \(letter): write name=text")
            }
            json.beginObject()
            json.field("to", String(letter[..<middle]))
            json.field("body", String(letter[middle...].dropFirst()))
            json.endObject()
        }
        json.endArray()
        json.endObject()
        try show(.json("POST", Call.path("/participants", name, "/step"), json.take()), connection)
    }
}

/// A global snapshot.
struct ParticipantSnapshot: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "snapshot",
        abstract: "Show all states, and the messages between them, along a consistent cut.",
        discussion: """
              parley participant snapshot --timeout 2s

            Nobody stops for it, and yet no message is received in it before it was sent. Who does not \
            answer in time is named under missing.
            """)

    @OptionGroup(title: "Connection") var connection: ClientOptions

    func run() throws { try show(Call("POST", "/state/snapshot"), connection) }
}

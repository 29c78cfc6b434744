import ArgumentParser
import JSON
import ParleyClient
import Primitives

struct ParticipantStepSubcommand: RequestCommand {
    static let configuration = CommandConfiguration(
        commandName: "step",
        abstract: "In one atomic step, consume a participant's messages, update its state and send messages.",
        discussion: """
              parley participant step a --state '{"balance":90}' --send b=10
              parley participant step b --take "$ID" --state 10 --put paid=10

            A snapshot sees either all of a step or none of it.
            """)

    @Argument(help: "The participant's name.") var name: String
    @Option(help: ArgumentHelp("A message to consume; may be repeated.", valueName: "id"))
    var take: [String] = []
    @Option(help: "The participant's new state, as JSON of up to 64 KiB.") var state: String?
    @Option(help: ArgumentHelp("A recipient and a message; may be repeated.", valueName: "name=text"))
    var send: [String] = []
    @Option(help: ArgumentHelp("A key to write; may be repeated.", valueName: "key=value"))
    var put: [String] = []
    @Option(help: "An idempotency key: a step that is repeated with it takes effect once.") var key: String?
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func validate() throws {
        guard key?.utf8.allSatisfy({ 33...126 ~= $0 }) ?? true else {
            throw ValidationError("--key: it must consist of visible ASCII characters")
        }
    }

    func request() throws -> ParleyRequest {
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
            try write(message, of: "--send", as: ("to", "body"), to: &json)
        }
        json.endArray()
        json.name("then")
        json.beginArray()
        for item in put {
            json.beginObject()
            json.name("put")
            try write(item, of: "--put", as: ("key", "value"), to: &json)
            json.endObject()
        }
        json.endArray()
        json.endObject()
        var request = ParleyRequest.json(
            "POST", ParleyRequest.path("/participants", name, "/step"), json.take())
        request.makeIdempotent(key: key)
        return request
    }

    private func write(
        _ pair: String, of option: String, as names: (String, String), to json: inout JSONWriter
    ) throws {
        guard let middle = pair.firstIndex(of: "=") else {
            throw ValidationError("\(option) \(pair): expected the form name=text")
        }
        json.beginObject()
        json.field(names.0, String(pair[..<middle]))
        json.field(names.1, String(pair[middle...].dropFirst()))
        json.endObject()
    }
}

struct ParticipantSnapshot: RequestCommand {
    static let configuration = CommandConfiguration(
        commandName: "snapshot",
        abstract: "Take a consistent global snapshot of all participants' states and in-flight messages.",
        discussion: """
              parley participant snapshot

            No participant is paused, yet the snapshot never shows a message as received but not sent. \
            It has only logged messages.
            """)

    @OptionGroup(title: "Connection") var connection: ClientOptions

    func request() -> ParleyRequest { ParleyRequest("POST", "/state/snapshot") }
}

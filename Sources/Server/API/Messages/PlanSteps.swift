// Steps of participants: messages are taken out, another state is shown and messages are sent, at once.

public import Clocks
import HTTP
import JSON
public import Primitives
import Store

/// A step of a distributed algorithm, as a participant takes it: all of it is done, or nothing.
public struct ParticipantStep: Sendable, Equatable {
    /// Who takes it.
    public let participant: String
    /// The messages that it takes out of its inbox.
    public let takes: [RequestID]
    /// What it shows from now on, as JSON; nil: what it did.
    public let state: [UInt8]?
    /// What it sends: reliable messages, each to one recipient.
    public let messages: [MessagePlan]
}

/// What became of a step.
public struct StepOutcome: Sendable, Equatable {
    /// The names of the messages that were sent, in their order.
    public var sent: [RequestID] = []
    /// How many messages were taken out.
    public var takenCount = 0
    /// The clocks at the step, which its state and its messages bear.
    public var stamp = Stamp()

    /// Nothing was done yet.
    public init() {}
}

/// Why a step was not taken.
public enum StepObstacle: Error, Sendable, Equatable {
    /// No such message waits in the inbox.
    case noMessage(RequestID)
    /// The message stands in the log, which is not changed at once with what is in memory.
    case logged(RequestID)
    /// Neither a participant nor a node is called so.
    case noRecipient(String)
    /// Too much waits for the recipient.
    case full(String)
    /// States and inboxes of this node hold as much as they may.
    case noRoom
}

extension LocalPlan.View {
    /// Everybody whose home must be known before anything is done.
    public var names: [String] {
        if case .step(let step) = self { return [step.participant] + step.messages.flatMap(\.names) }
        return participant.map { [$0] } ?? []
    }
}

extension NativeAPI {
    /// The most messages that a step sends, and their bytes together.
    private static let stepMessages = 64, stepMessageBytes = 512 << 10

    /// `POST /participants/{participant}/step`.
    func stepView(_ asked: Asked) throws(Problem) -> LocalPlan.View {
        let name = try participantName(asked)
        try expectJSON(asked.request)
        var fields = StepFields()
        try fields.read(asked.request.body)
        guard fields.messages.count <= Self.stepMessages else {
            throw Problem.invalid("send", "has up to \(Self.stepMessages) messages")
        }
        let messages = try fields.messages.map { (said) throws(Problem) in
            guard said.from == nil else { throw Problem.invalid("send.from", "is always who takes the step") }
            guard said.key == nil else {
                throw Problem.invalid("send.key", "is for POST /messages, not for steps")
            }
            var said = said
            said.from = name
            let message = try message(said, asked)
            guard message.delivery == .reliable else {
                throw Problem.invalid("send.delivery", "is always reliable in a step")
            }
            guard message.names.count == 1 else { throw Problem.invalid("send.to", "is one name in a step") }
            return message
        }
        guard messages.reduce(0, { $0 + $1.body.count }) <= Self.stepMessageBytes else {
            throw Problem(
                .contentTooLarge, "the messages of a step have up to \(Self.stepMessageBytes) bytes together")
        }
        return .step(
            ParticipantStep(participant: name, takes: fields.takes, state: fields.state, messages: messages))
    }

    func render(
        _ step: ParticipantStep, _ result: Result<StepOutcome, StepObstacle>?, depth: Int,
        traits: RequestTraits, context: AnswerContext
    ) -> HTTP.Response {
        switch result {
        case .failure(let refusal):
            return problem(Self.problem(refusal, step), traits: traits, context: context)
        case .success(let outcome):
            return json(revision: context.revision, traits: traits, context: context) { json in
                json.beginObject()
                json.field("participant", step.participant)
                json.field("home", settings.nodeName)
                json.field("taken", outcome.takenCount)
                json.field("depth", depth)
                json.name("sent")
                json.beginArray()
                for (message, id) in zip(step.messages, outcome.sent) {
                    json.beginObject()
                    json.field("id", id.description)
                    json.field("to", message.names.joined())
                    json.endObject()
                }
                json.endArray()
                write(outcome.stamp, to: &json)
                json.endObject()
            }
        case nil: preconditionFailure("nobody has tried the step")
        }
    }

    private static func problem(_ refusal: StepObstacle, _ step: ParticipantStep) -> Problem {
        switch refusal {
        case .noMessage(let id):
            Problem(
                .messageNotFound,
                "no message \(id) waits for '\(readable(step.participant.utf8))'; nothing was done"
            ).with("id", .text(id.description))
        case .logged(let id):
            Problem(
                .badRequest,
                "message \(id) is a logged one: it is taken out by POST /inbox/{participant}/ack, not by a "
                    + "step, which is taken in memory"
            ).with("id", .text(id.description))
        case .noRecipient(let name): noParticipant(name)
        case .full(let name): fullInbox(name)
        case .noRoom:
            Problem(.quotaExceeded, "this node holds as many bytes of states and messages as it may")
        }
    }

    /// The clocks of an event, as far as they are known.
    func write(_ stamp: Stamp, to json: inout JSONWriter) {
        if let lamport = stamp.lamport { json.field("lamport", lamport) }
        if let hybrid = stamp.hybrid { json.field("hlc", hybrid.text) }
        guard let vector = stamp.vector else { return }
        json.name("vector")
        json.beginObject()
        for (name, count) in vector.counts.sorted(by: { $0.key < $1.key }) { json.field(name, count) }
        json.endObject()
    }
}

/// The members of a step's JSON form.
private struct StepFields {
    var takes: [RequestID] = []
    var state: [UInt8]?
    var messages: [MessageFields] = []

    private static let names = ["take", "state", "send"]

    mutating func read(_ json: [UInt8]) throws(Problem) {
        do {
            var reader = try JSONReader(json)
            try reader.beginObject()
            while let name = try reader.nextName() {
                switch name {
                case "take":
                    try reader.beginArray()
                    while try reader.nextElement() { try take(reader.string()) }
                case "state": state = try Self.state(&reader)
                case "send":
                    try reader.beginArray()
                    while try reader.nextElement() {
                        var message = MessageFields()
                        try message.read(&reader)
                        messages.append(message)
                    }
                default: throw Problem.unknownMember(name, among: Self.names)
                }
            }
            try reader.finish()
        } catch { throw Problem(reading: error) }
    }

    private mutating func take(_ text: String) throws(Problem) {
        guard let id = RequestID(text) else {
            throw Problem.invalid("take", "has ids of messages, not '\(readable(text.utf8))'")
        }
        guard takes.count < 1_000 else { throw Problem.invalid("take", "has up to 1000 messages") }
        takes.append(id)
    }

    private static func state(_ reader: inout JSONReader) throws -> [UInt8] {
        let state = try reader.raw()
        guard state.count <= NativeAPI.stateBytes else { throw NativeAPI.longState(state.count) }
        return state
    }
}

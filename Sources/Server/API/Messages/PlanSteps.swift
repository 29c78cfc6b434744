// Participant steps. In one step, a participant (a named client process) atomically consumes messages,
// publishes its state and sends messages.

public import Clocks
import HTTP
import JSON
public import Primitives
import Store

/// One atomic step of a participant in a distributed algorithm.
public struct ParticipantStep: Sendable, Equatable {
    /// The participant that takes the step.
    public let participant: String
    /// The messages to remove from the participant's inbox.
    public let consumedIDs: [RequestID]
    /// The participant's new state, as JSON; nil keeps the current state.
    public let state: [UInt8]?
    /// The messages to send. Each uses reliable delivery and has one recipient.
    public let messages: [MessagePlan]
}

/// The result of a step.
public struct StepOutcome: Sendable, Equatable {
    /// The IDs of the sent messages, in order.
    public var sent: [RequestID] = []
    /// The number of consumed messages.
    public var consumedCount = 0
    /// The step's logical timestamps, which its state and messages also carry.
    public var stamp = Stamp()

    /// Creates an empty outcome.
    public init() {}
}

/// The reasons why a step is rejected.
public enum StepError: Error, Sendable, Equatable {
    /// The message is not in the inbox.
    case noMessage(RequestID)
    /// The message to consume is stored in the Raft log. A step changes only in-memory state, so it cannot
    /// consume that message atomically.
    case logged(RequestID)
    /// No participant or node has this name.
    case noRecipient(String)
    /// The recipient's backlog is full.
    case full(String)
    /// This node has reached its memory limit for states and inboxes.
    case memoryLimitReached
}

extension LocalPlan.View {
    /// The participants whose hosting nodes must be looked up before the request runs.
    public var names: [String] {
        if case .step(let step) = self { return [step.participant] + step.messages.flatMap(\.names) }
        return participant.map { [$0] } ?? []
    }
}

extension HTTPAPI {
    /// The maximum number of messages that one participant step sends, and their maximum total size in bytes.
    private static let maxStepMessages = 64, maxStepMessageBytes = 512 << 10

    /// Parses `POST /participants/{participant}/step`.
    func stepView(_ request: RequestContext) throws(Problem) -> LocalPlan.View {
        let name = try participantName(request)
        try expectJSON(request.http)
        var fields = StepFields()
        try fields.read(request.http.body)
        guard fields.messages.count <= Self.maxStepMessages else {
            throw Problem.invalid("send", "may have at most \(Self.maxStepMessages) messages")
        }
        let messages = try fields.messages.map { (specified) throws(Problem) in
            guard specified.from == nil else {
                throw Problem.invalid(
                    "send.from", "cannot be set: the sender is the participant that takes the step")
            }
            guard specified.key == nil else {
                throw Problem.invalid("send.key", "is for POST /messages, not for steps")
            }
            var specified = specified
            specified.from = name
            let message = try message(specified, request)
            guard message.delivery == .reliable else {
                throw Problem.invalid("send.delivery", "must be reliable in a step")
            }
            guard message.names.count == 1 else {
                throw Problem.invalid("send.to", "must be a single name in a step")
            }
            return message
        }
        guard messages.reduce(0, { $0 + $1.body.count }) <= Self.maxStepMessageBytes else {
            throw Problem(
                .contentTooLarge,
                "the messages of a step must total at most \(Self.maxStepMessageBytes) bytes")
        }
        return .step(
            ParticipantStep(
                participant: name, consumedIDs: fields.consumedIDs, state: fields.state, messages: messages))
    }

    func render(
        _ step: ParticipantStep, _ result: Result<StepOutcome, StepError>?, depth: Int,
        traits: RequestTraits, context: ResponseContext
    ) -> HTTP.Response {
        switch result {
        case .failure(let rejection):
            return problem(Self.problem(rejection, step), traits: traits, context: context)
        case .success(let outcome):
            return json(revision: context.revision, traits: traits, context: context) { json in
                json.beginObject()
                json.field("participant", step.participant)
                json.field("home", settings.nodeName)
                json.field("taken", outcome.consumedCount)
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
        case nil:
            preconditionFailure("a response was rendered for a participant step that was never attempted")
        }
    }

    private static func problem(_ rejection: StepError, _ step: ParticipantStep) -> Problem {
        switch rejection {
        case .noMessage(let id):
            Problem(
                .messageNotFound,
                """
                message \(id) is not in the inbox of '\(readable(step.participant.utf8))'; nothing was \
                changed
                """
            ).with("id", .text(id.description))
        case .logged(let id):
            Problem(
                .badRequest,
                "message \(id) is stored in the Raft log, and a step only consumes in-memory messages; "
                    + "use POST /inbox/{participant}/ack"
            ).with("id", .text(id.description))
        case .noRecipient(let name): participantNotFound(name)
        case .full(let name): inboxFull(name)
        case .memoryLimitReached:
            Problem(.quotaExceeded, "this node has reached its memory limit for states and messages")
        }
    }

    /// Writes the logical timestamps that are set.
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

/// The JSON fields of a step.
private struct StepFields {
    var consumedIDs: [RequestID] = []
    var state: [UInt8]?
    var messages: [MessageFields] = []

    private static let names = ["take", "state", "send"]

    mutating func read(_ json: [UInt8]) throws(Problem) {
        do {
            var reader = try JSONReader(json)
            try reader.beginObject()
            while let name = try reader.nextField(keeping: "state") {
                switch name {
                case "take":
                    try reader.beginArray()
                    while try reader.nextElement() { try addConsumedID(reader.string()) }
                case "state": state = try Self.state(&reader)
                case "send":
                    try reader.beginArray()
                    while try reader.nextElement() {
                        var message = MessageFields()
                        try message.read(&reader, under: "send[\(messages.count)].")
                        messages.append(message)
                    }
                default: throw Problem.unknownMember(name, among: Self.names)
                }
            }
            try reader.finish()
        } catch { throw Problem(reading: error, in: json) }
    }

    private mutating func addConsumedID(_ text: String) throws(Problem) {
        guard let id = RequestID(text) else {
            throw Problem.invalid("take", "must contain message ids, not '\(readable(text.utf8))'")
        }
        guard consumedIDs.count < 1_000 else {
            throw Problem.invalid("take", "may have at most 1000 messages")
        }
        consumedIDs.append(id)
    }

    private static func state(_ reader: inout JSONReader) throws -> [UInt8] {
        let state = try reader.raw()
        guard state.count <= HTTPAPI.maxStateBytes else { throw HTTPAPI.stateTooLarge(state.count) }
        return state
    }
}

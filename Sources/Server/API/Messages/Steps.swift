// Participant steps. In one transaction, a participant consumes messages, publishes its state, sends messages
// and writes keys.

import Clocks
import HTTP
import JSON
import Primitives
import Store

extension HTTPAPI {
    /// The maximum number of messages that one participant step sends, and their maximum total size in bytes.
    private static let maxStepMessages: Int = 64
    private static let maxStepMessageBytes: Int = 512 << 10

    /// Parses `POST /participants/{participant}/step`.
    func planStep(_ request: RequestContext) throws(Problem) -> Plan {
        let name: String = try participantName(request)
        try expectJSON(request.http)
        var fields: StepFields = StepFields()
        var transaction: Transaction = try TransactionReader.read(request.http.body, limits: settings.limits)
        {
            try fields.read(&$0)
        }
        guard fields.messages.count <= Self.maxStepMessages else {
            throw Problem.invalid("send", "may have at most \(Self.maxStepMessages) messages")
        }
        let messages: [MessagePlan] = try fields.messages.map { specified throws(Problem) in
            try stepMessage(specified, from: name, request)
        }
        guard messages.reduce(0, { $0 + $1.body.count }) <= Self.maxStepMessageBytes else {
            throw Problem(
                .contentTooLarge,
                "the messages of a step must total at most \(Self.maxStepMessageBytes) bytes")
        }
        var step: ParticipantStep = fields.step
        step.participant = recipient(name)
        step.messages = try messages.map { message throws(Problem) in try outgoing(message) }
        transaction.participantStep = step
        return try plan(transaction, .step(messages), request)
    }

    func plan(_ transaction: Transaction, _ sending: WritePlan.Sending, _ request: RequestContext)
        throws(Problem) -> Plan
    {
        var plan: WritePlan = try write(
            .operation(.transaction(transaction)), .transaction(transaction), request)
        plan.sending = sending
        return .write(tracing(plan, request))
    }

    private func stepMessage(_ specified: MessageFields, from name: String, _ request: RequestContext)
        throws(Problem) -> MessagePlan
    {
        guard specified.from == nil else {
            throw Problem.invalid(
                "send.from", "cannot be set: the sender is the participant that takes the step")
        }
        guard specified.key == nil else {
            throw Problem.invalid("send.key", "is for POST /messages; give the step an Idempotency-Key")
        }
        guard [nil, .logged, .reliable].contains(specified.delivery) else {
            throw Problem.invalid(
                "send.delivery", "cannot be weaker than reliable: a step's messages are logged")
        }
        var specified: MessageFields = specified
        (specified.from, specified.delivery) = (name, .logged)
        let message: MessagePlan = try message(specified, request)
        guard message.to != .all, message.names.count == 1 else {
            throw Problem.invalid("send.to", "must be a single name in a step")
        }
        return message
    }

    func write(
        _ step: ParticipantStep, _ sent: SentMessages, to names: [String], to json: inout JSONWriter
    ) {
        json.field("participant", step.participant.inbox)
        json.field("home", sent.home)
        json.field("taken", Set(step.consumed).count)
        json.field("depth", sent.depth)
        json.name("sent")
        json.beginArray()
        for (name, message) in zip(names, sent.messages) {
            json.beginObject()
            json.field("id", message.id.description)
            json.field("to", name)
            json.endObject()
        }
        json.endArray()
        write(Stamp(leading: sent.stamp), to: &json)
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
    private static let names: [String] = ["take", "state", "send", "if", "then"]
    private static let maxConsumed: Int = 1_000

    var step: ParticipantStep = ParticipantStep()
    var messages: [MessageFields] = []

    /// Returns the transaction, whose last operation stands for the step.
    mutating func read(_ parser: inout TransactionReader) throws -> Transaction {
        var transaction: Transaction = Transaction(then: [])
        try parser.reader.beginObject()
        while let name = try parser.reader.nextField(keeping: "state") {
            switch name {
            case "take":
                try parser.reader.beginArray()
                while try parser.reader.nextElement() { try addConsumedID(parser.reader.string()) }
            case "state": step.state = try HTTPAPI.state(&parser.reader)
            case "send":
                try parser.reader.beginArray()
                while try parser.reader.nextElement() {
                    var message: MessageFields = MessageFields()
                    try message.read(&parser.reader, under: "send[\(messages.count)].")
                    messages.append(message)
                }
            case "if": transaction.conditions = try parser.conditions(name)
            case "then": transaction.then = try parser.steps(name)
            default: throw Problem.unknownMember(name, among: Self.names)
            }
        }
        transaction.then.append(.participant(step))
        return transaction
    }

    private mutating func addConsumedID(_ text: String) throws(Problem) {
        guard let id = RequestID(text) else {
            throw Problem.invalid("take", "must contain message ids, not '\(readable(text.utf8))'")
        }
        guard step.consumed.count < Self.maxConsumed else {
            throw Problem.invalid("take", "may have at most \(Self.maxConsumed) messages")
        }
        step.consumed.append(id)
    }
}

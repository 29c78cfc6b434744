// Reading and writing the states of participants.

import Clocks
import HTTP
import JSON
import Primitives
import Store

extension HTTPAPI {
    /// The maximum size of a participant's published state, in bytes.
    static let maxStateBytes: Int = 64 << 10

    /// Parses `PUT /participants/{participant}/state`, which is a step that does nothing else.
    func planStateWrite(_ request: RequestContext) throws(Problem) -> Plan {
        var step: ParticipantStep = ParticipantStep()
        step.participant = recipient(try participantName(request))
        try expectJSON(request.http)
        let body: [UInt8] = request.http.body
        do {
            var reader: JSONReader = try JSONReader(body)
            step.state = try Self.state(&reader)
            try reader.finish()
        } catch { throw Problem(reading: error, in: body) }
        return try plan(Transaction(then: [.participant(step)]), .state, request)
    }

    static func state(_ reader: inout JSONReader) throws -> [UInt8] {
        let state: [UInt8] = try reader.raw()
        guard state.count <= maxStateBytes else {
            throw Problem(
                .contentTooLarge,
                "a participant's state must be at most \(maxStateBytes) bytes; this one has \(state.count)")
        }
        return state
    }

    /// Parses `GET /participants/{participant}/state`.
    func planStateRead(_ request: RequestContext) throws(Problem) -> Plan {
        let process: MessageRecipient = recipient(try participantName(request))
        if let time = try hybridTime(request.parameters) {
            return try planStateRead(of: process, at: time, request)
        }
        let name: String = process.inbox
        let query: ReadQuery = .lookup { keyspace, _ in
            guard keyspace.hasInboxes else { return .problem(Problem(.upgradeUnfinished)) }
            guard keyspace.exists(process) else { return .problem(Self.participantNotFound(name)) }
            let home: String = keyspace.participant(name)?.home ?? name
            return .json { write(state: keyspace.publishedState(of: name), of: name, home: home, to: &$0) }
        }
        return .read(
            ReadPlan(
                target: .query(query), freshness: try freshness(request.parameters), traits: request.traits))
    }

    private func planStateRead(of process: MessageRecipient, at time: HybridTime, _ request: RequestContext)
        throws(Problem) -> Plan
    {
        let action: ReadPastState = ReadPastState {
            ($0.participant, $0.time) = (process, Stamp(hybrid: time).encoded(within: 0))
        }
        var plan: WritePlan = try RouteEntry.plan(action, .get, request, self, allowsHold: false) { reply in
            .json { write(state: reply.output.state, of: process.inbox, home: reply.output.home, to: &$0) }
        }
        plan.sending = .pastState(time)
        return .write(plan)
    }

    /// Parses the `at` parameter as a hybrid logical clock time. A plain timestamp means the end of its
    /// millisecond.
    private func hybridTime(_ parameters: Parameters) throws(Problem) -> HybridTime? {
        guard let text = parameters[.at] else { return nil }
        if let time = HybridTime(text) ?? parseTimestamp(text).map({ HybridTime($0, .max) }) { return time }
        throw Problem(
            .badRequest,
            "at must be a hybrid time such as 2026-11-22T10:52:33.120Z/0003, with or without the "
                + "counter, not '\(readable(text))'"
        ).with("parameter", .text(Parameter.at.rawValue))
    }

    func write(state: SequenceMessage?, of name: String, home: String, to json: inout JSONWriter) {
        json.field("participant", name)
        json.field("home", home)
        write(state: state, to: &json)
    }

    func write(state: SequenceMessage?, to json: inout JSONWriter) {
        json.name("state")
        guard let state else { return json.null() }
        json.raw(state.body)
        json.field("time", state.time.rfc3339)
        write(Stamp(leading: state.envelope?.stamp ?? []), to: &json)
    }
}

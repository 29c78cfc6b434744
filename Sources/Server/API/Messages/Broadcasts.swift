// Broadcast requests and their responses.

public import Clocks
public import HTTP
import JSON
public import Primitives
import Store

/// A broadcast's guarantee (Cachin, Guerraoui and Rodrigues, chapters 3 and 6). The raw values are the ones
/// used in requests.
public enum BroadcastAbstraction: String, Sendable, CaseIterable {
    /// Delivered everywhere if the sender stays up.
    case bestEffort = "best_effort"
    /// Delivered by all correct nodes or by none of them, even if the sender crashes.
    case reliable
    /// Delivered by all correct nodes if any node has delivered it, even one that has since crashed.
    case uniform
    /// Reliable, and delivered only after all messages that its sender had delivered.
    case causal
    /// Delivered by all nodes in log order.
    case atomic
}

/// A request for a broadcast that needs no total order, and so does not go through the Raft log.
public struct BroadcastPlan: Sendable {
    /// The guarantee, which is never ``BroadcastAbstraction/atomic``.
    public let abstraction: BroadcastAbstraction
    /// The sender's name, which defaults to the node's name.
    public let sender: String
    /// The channel, a name that separates message streams.
    public let channel: String
    /// The payload.
    public let body: [UInt8]
    /// The client's response preferences.
    public let traits: RequestTraits
}

/// The result of starting a broadcast.
public struct BroadcastOutcome: Sendable {
    /// The reasons why a broadcast is not sent.
    public enum Rejection: Sendable, Equatable {
        /// The message exceeds this size in bytes, including its header, sender and channel.
        case tooLong(maximum: Int)
        /// Too many earlier broadcasts are not yet known to have reached all nodes.
        case full
    }

    /// The message's ID.
    public var id: RequestID
    /// The sending node's logical timestamps.
    public var stamp: Stamp
    /// The reason why the message was not sent, if it was not.
    public var rejection: Rejection?
    /// Whether a uniform broadcast will not be delivered until more voters are reachable.
    public var awaitsMajority: Bool = false

    /// Creates the outcome of a message that was sent.
    public init(id: RequestID, stamp: Stamp) {
        self.id = id
        self.stamp = stamp
    }
}

extension HTTPAPI {
    /// Renders the response to a non-atomic broadcast.
    public func render(
        broadcast plan: BroadcastPlan, outcome: BroadcastOutcome, context: ResponseContext
    ) -> HTTP.Response {
        switch outcome.rejection {
        case .tooLong(let maximum):
            let detail =
                "a non-atomic broadcast must be at most \(maximum) bytes including its header, from and "
                + "channel; abstraction=atomic allows \(settings.limits.messageBytes)"
            return problem(.contentTooLarge, detail: detail, traits: plan.traits, context: context)
        case .full:
            return problem(
                .queueFull, detail: "too many earlier broadcasts are not yet known to have reached all nodes",
                traits: plan.traits, context: context)
        case nil: break
        }
        var response = json(status: 202, revision: context.revision, traits: plan.traits, context: context) {
            json in
            json.beginObject()
            json.field("id", outcome.id.description)
            json.field("abstraction", plan.abstraction.rawValue)
            json.field("lamport", outcome.stamp.lamport ?? 0)
            json.field("hlc", outcome.stamp.hybrid?.text ?? "")
            if outcome.awaitsMajority { json.field("awaits_majority", true) }
            json.endObject()
        }
        if outcome.awaitsMajority {
            response.setField(
                "Parley-Warning", "no node delivers this until a majority of voters is reachable")
        }
        response.setField("Parley-Request-Id", outcome.id.description)
        return response
    }

    /// Parses `POST /broadcast`.
    func planBroadcast(_ request: RequestContext) throws(Problem) -> Plan {
        let names = BroadcastAbstraction.allCases.map(\.rawValue).joined(separator: ", ")
        let abstraction = try request.parameters.choice(
            .abstraction, of: BroadcastAbstraction.self, expected: names)
        guard let abstraction else {
            throw Problem(.badRequest, "broadcast needs abstraction=, one of \(names)")
                .with("parameter", .text(Parameter.abstraction.rawValue))
        }
        let channel = try channel(request.parameters) ?? "broadcast"
        let sender = try request.parameters.text(.from) ?? settings.nodeName
        let body = request.http.body
        try check(body, channel: channel, from: sender)
        guard abstraction == .atomic else {
            // Only an atomic broadcast goes through the Raft log, so reject the parameters that control
            // forwarding to the leader.
            try rejectRoutingParameters(request, unless: "abstraction=atomic")
            return .broadcast(
                BroadcastPlan(
                    abstraction: abstraction, sender: sender, channel: channel, body: body,
                    traits: request.traits))
        }
        let announcement = Announcement(sender: sender, channel: channel, body: body)
        var plan = try write(.operation(.coordinate(.announce(announcement))), .announcement, request)
        plan.sending = .broadcast
        return .write(plan)
    }
}

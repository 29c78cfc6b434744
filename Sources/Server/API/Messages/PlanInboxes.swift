// Parsing of requests that read or acknowledge messages.

import HTTP
import Primitives
import WatchProtocol

extension HTTPAPI {
    func inboxView(_ route: RouteID, _ request: RequestContext) throws(Problem) -> LocalPlan.View {
        enum Acknowledgement: String { case auto, none }
        let parameters: Parameters = request.parameters
        let word: Acknowledgement? = try parameters.choice(
            .ack, of: Acknowledgement.self, expected: "auto or none")
        var query: InboxQuery = InboxQuery(
            participant: Self.inbox(try request.name("participant name")), max: 0,
            channel: try channel(parameters), consumes: word == .auto && request.http.method != .head)
        if route == .streamInbox {
            let end: (most: Int?, wait: Instant.TimeAmount?) = try streamEnd(parameters)
            query.stream = InboxStream(
                format: prefersEventStream(request.http) ? .events : .lines, maxItems: end.most,
                wait: end.wait)
        } else {
            query.max = try parameters.number(.max, in: 1...1_000).map { Int($0) } ?? 10
            query.wait =
                try parameters.duration(.wait, maximum: settings.limits.maximumWait)
                ?? parameters.preferredWait
        }
        return .inbox(query)
    }

    func acknowledgementView(_ request: RequestContext) throws(Problem) -> LocalPlan.View {
        let parameters: Parameters = request.parameters
        try parameters.reject(.id, with: .upto)
        let (single, last): (String?, String?) = (try parameters.text(.id), try parameters.text(.upto))
        guard let id = single ?? last else {
            throw Problem(
                .badRequest, "ack needs id= (one message) or upto= (it and all before it on its channel)")
        }
        return .acknowledge(
            InboxAcknowledgement(
                participant: Self.inbox(try request.name("participant name")), id: RequestID(id),
                includesEarlier: last != nil, channel: try channel(parameters)))
    }
}

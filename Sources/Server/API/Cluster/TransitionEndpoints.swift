// Routes that return the state machine specifications of a node's algorithms (such as Raft and locks), and
// stream their state transitions.

public import Clocks
public import HTTP
import JSON
public import Primitives
import Store
public import Watches

extension RouteEntry {
    static let transitions: [RouteEntry] = [
        document("specifications", "/spec", .anonymous) { api, request in
            api.document(request) { json in
                json.beginObject()
                json.name("items")
                json.beginArray()
                for algorithm in api.settings.algorithms { api.write(algorithm, to: &json) }
                json.endArray()
                json.endObject()
            }
        },
        document("specification", "/spec/{algorithm}", .anonymous) { api, request throws(Problem) in
            let name: String = try request.name("algorithm")
            guard let algorithm = api.settings.algorithms.first(where: { $0.name == name }) else {
                throw api.unknownAlgorithm(name, .noSuchRoute)
            }
            return api.document(request) { api.write(algorithm, to: &$0) }
        }
        .errors(.noSuchRoute),
        RouteEntry(
            "transitions", .get, "/transitions", .read(.cluster),
            [.algorithm, .subject, .from, .after, .max, .wait]
        ) { api, request throws(Problem) in
            try api.planTransitions(request)
        }
        .diagnostic()
        .scope(.namespace)
        .countedAsWatch()
        .parameter(.wait, .streamDuration)
        .parameter(.after, .streamPosition)
        .errors(.compacted, .tooManyWatchers),
    ]
    .scope(.cluster)
}

/// A request to stream a node's state transitions.
public struct TransitionPlan: Sendable {
    /// The filter for the transitions.
    public let query: TransitionQuery
    /// The stream format.
    public let format: WatchFormat
    /// The stream ends after this many items or this much time.
    public let maximum: Int?, wait: Instant.TimeAmount?
    /// The client's response preferences.
    public let traits: RequestTraits
}

/// A filter for state transitions.
public struct TransitionQuery: Sendable, Equatable {
    /// The algorithms to include; empty includes all.
    public var algorithms: Set<String>
    /// The node, lease or lock whose transitions to include; nil includes all.
    public var subject: String?
    /// Selects transitions after this ID; nil selects all retained transitions.
    public var after: TransitionID?
    /// The position from which a stream resumes. It overrides ``after``.
    public var position: StreamPosition?

    /// Creates a query.
    public init(algorithms: Set<String> = [], subject: String? = nil, after: TransitionID? = nil) {
        self.algorithms = algorithms
        self.subject = subject
        self.after = after
    }

    /// Whether the filter includes `algorithm`.
    public func includes(_ algorithm: String) -> Bool {
        algorithms.isEmpty || algorithms.contains(algorithm)
    }
}

/// Identifies a transition or an audit record within one node process, such as `18f2a-7`.
public struct TransitionID: Hashable, Sendable, CustomStringConvertible {
    /// Identifies the node's process. It changes each time the node restarts.
    public let process: UInt64
    /// The sequence number within the process, starting at 1.
    public let number: UInt64

    package init(process: UInt64, number: UInt64) {
        self.process = process
        self.number = number
    }

    /// Parses the format of ``description``.
    public init?(_ text: String) {
        let parts = text.split(separator: "-", omittingEmptySubsequences: false)
        guard parts.count == 2, let process = UInt64(parts[0], radix: 16), let number = UInt64(parts[1])
        else { return nil }
        self.init(process: process, number: number)
    }

    /// The ID as text: `process` in hexadecimal, a dash and the sequence number.
    public var description: String { String(process, radix: 16) + "-\(number)" }
}

/// One state transition of an algorithm on this node.
public struct TransitionRecord: Sendable {
    /// An algorithm-specific value, such as Raft's term.
    public enum Detail: Sendable, Equatable {
        /// A string.
        case text(String)
        /// An integer.
        case number(UInt64)
    }

    /// The transition's ID.
    public var id: TransitionID
    /// The algorithm's name in `GET /spec`.
    public var algorithm: String
    /// The node, lease or lock whose state changed.
    public var subject: String
    /// The states before and after, and the cause, by their names in `GET /spec`.
    public var from, to, cause: String
    /// A description of the cause, including the parties involved.
    public var reason: String
    /// Algorithm-specific values.
    public var details: [(name: String, value: Detail)]
    /// The node's wall-clock time of the transition.
    public var time: WallTime
    /// The node's hybrid logical time of the transition, which increases strictly.
    public var hybrid: HybridTime

    /// Creates a record.
    public init(
        id: TransitionID, algorithm: String, subject: String, from: String, to: String, cause: String,
        reason: String, details: [(name: String, value: Detail)], time: WallTime, hybrid: HybridTime
    ) {
        self.id = id
        self.algorithm = algorithm
        self.subject = subject
        self.from = from
        self.to = to
        self.cause = cause
        self.reason = reason
        self.details = details
        self.time = time
        self.hybrid = hybrid
    }
}

extension TransitionRecord {
    func writeDetails(to json: inout JSONWriter) {
        for (name, value) in details {
            switch value {
            case .text(let text): json.field(name, text)
            case .number(let number): json.field(name, number)
            }
        }
    }
}

extension HTTPAPI {
    /// Parses a request to stream state transitions. The stream covers `algorithm` if it is set, otherwise
    /// the algorithms that the request names, and by default all algorithms.
    func planTransitions(_ request: RequestContext, of algorithm: String? = nil) throws(Problem) -> Plan {
        let parameters = request.parameters
        var query = TransitionQuery(algorithms: algorithm.map { [$0] } ?? [])
        let names = try parameters.text(.algorithm)?.split(separator: ",", omittingEmptySubsequences: false)
        for name in names?.map(String.init) ?? [] {
            guard settings.algorithms.contains(where: { $0.name == name }) else {
                throw unknownAlgorithm(name, .badRequest).with(
                    "parameter", .text(Parameter.algorithm.rawValue))
            }
            query.algorithms.insert(name)
        }
        query.subject = try parameters.text(.subject)
        query.after = try transitionID(parameters.text(.after), "after")
        query.position = try position(request)
        if query.position == nil, let last = request.http.fieldText("last-event-id") {
            query.after = try transitionID(last, "Last-Event-ID")
        }
        let end = try streamEnd(parameters)
        return .transitions(
            TransitionPlan(
                query: query, format: prefersEventStream(request.http) ? .events : .lines, maximum: end.most,
                wait: end.wait, traits: request.traits))
    }

    func transitionID(_ text: String?, _ name: String) throws(Problem) -> TransitionID? {
        guard let text else { return nil }
        guard let id = TransitionID(text) else {
            throw Problem(
                .badRequest, "\(name) must be an id such as 18f2a-7, not '\(readable(text.utf8))'")
        }
        return id
    }

    fileprivate func unknownAlgorithm(_ name: String, _ code: ProblemCode) -> Problem {
        let names = settings.algorithms.map(\.name)
        let suggestion = closestMatch(to: name, among: names).map { "; did you mean \($0)?" } ?? ""
        return Problem(
            code,
            "there is no algorithm called '\(readable(name.utf8))'\(suggestion) Available algorithms: "
                + names.joined(separator: ", "))
    }

    /// Returns the response head of a transition stream.
    public func transitionStream(of plan: TransitionPlan, context: ResponseContext) -> HTTP.Response {
        streamHead(plan.format, revision: context.revision, traits: plan.traits, context: context)
    }

    /// Renders a transition as a stream item.
    public func line(of record: TransitionRecord, _ format: WatchFormat) -> [UInt8] {
        watchLine("transition", format) { json in
            json.field("id", record.id.description)
            json.field("node", settings.nodeName)
            json.field("algorithm", record.algorithm)
            json.field("subject", record.subject)
            json.field("from", record.from)
            json.field("to", record.to)
            json.field("cause", record.cause)
            json.field("reason", record.reason)
            record.writeDetails(to: &json)
            json.field("time", record.time.rfc3339)
            json.field("hlc", record.hybrid.text)
        }
    }

    // MARK: Specifications

    fileprivate func write(_ algorithm: AlgorithmSpecification, to json: inout JSONWriter) {
        json.beginObject()
        json.field("name", algorithm.name)
        json.field("title", algorithm.title)
        json.field("purpose", algorithm.purpose.rawValue)
        json.field("subject", algorithm.subject)
        json.field("source", algorithm.source)
        json.name("states")
        json.beginArray()
        for state in algorithm.states {
            json.beginObject()
            json.field("name", state.name)
            json.field("meaning", state.meaning)
            json.field("initial", state.isInitial)
            json.endObject()
        }
        json.endArray()
        json.name("transitions")
        json.beginArray()
        for transition in algorithm.transitions {
            json.beginObject()
            json.field("from", transition.from)
            json.field("to", transition.to)
            json.field("cause", transition.cause)
            json.field("guard", transition.condition)
            json.endObject()
        }
        json.endArray()
        json.name("messages")
        json.beginArray()
        for message in algorithm.messages {
            json.beginObject()
            json.field("name", message.name)
            json.field("meaning", message.meaning)
            json.endObject()
        }
        json.endArray()
        json.endObject()
    }
}

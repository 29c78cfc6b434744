package import Admission
package import HTTP
import JSON
import Primitives
import Store

/// The connection of a call.
package protocol ConsulChannel: AnyObject {
    /// Says that the response may take long.
    func beginLongPoll()
    /// Called once for each call. `response` is nil if the client is gone.
    func finish(_ call: ConsulCall, _ response: Response?)
}

/// One request, from its arrival to its response.
package final class ConsulCall: Ticket {
    /// Parameters that would change the result, and are therefore not ignored like unknown ones.
    private static let unsupportedParameters: Set = [
        "filter", "hash", "peer", "sameness-group", "segment", "ns", "partition",
    ]

    package let request: Request
    package let channel: any ConsulChannel
    /// Nil if this node has no replica for the call's port.
    let backend: (any ConsulBackend)?
    package private(set) var route: ConsulRoute?
    /// Why the path or the parameters are invalid. It is reported once the call is admitted.
    private(set) var parseError: ConsulError?
    package private(set) var isFinished = false
    /// The decoded rest of the path after the route.
    private(set) var argument: [UInt8] = []
    private(set) var query = Query()
    /// Releases what the call holds while it waits.
    var cleanUp: (() -> Void)?

    package init(
        _ request: Request, from client: ClientInfo, on channel: any ConsulChannel,
        to backend: (any ConsulBackend)?, datacenter: String
    ) {
        self.request = request
        self.channel = channel
        self.backend = backend
        super.init(client: client)
        do throws(ConsulError) { try parse(datacenter: datacenter) } catch { parseError = error }
    }

    /// Parses the path and the parameters that all routes share.
    private func parse(datacenter: String) throws(ConsulError) {
        let (route, argument) = try ConsulRoute.match(request)
        (self.route, self.argument) = (route, argument)
        guard !request.query.isEmpty else { return }
        // Go skips empty parameters, and some clients send them.
        let ampersand = UInt8(ascii: "&")
        guard
            let parsed = (try? Query(parsing: request.query))
                ?? (try? Query(
                    parsing: Array(request.query.split(separator: ampersand).joined(separator: [ampersand]))))
        else { throw .badRequest("the query string is malformed") }
        query = parsed
        for parameter in parsed.parameters where !parameter.value.isEmpty {
            if parameter.name == "dc", parameter.text != datacenter { throw .unknownDatacenter }
            let namesDefault =
                (parameter.name == "ns" || parameter.name == "partition") && parameter.text == "default"
            if !namesDefault, Self.unsupportedParameters.contains(parameter.name),
                !route.supports(parameter.name)
            {
                throw .unsupported("the parameter '\(parameter.name)'")
            }
        }
    }

    package override var operationName: String { "Consul /v1/\(route?.rawValue ?? "")" }
    package override var firstKey: [UInt8]? {
        route == .key ? argument : route == .transaction ? super.firstKey : nil
    }

    package var token: [UInt8]? {
        if let token = query["token"]?.value, !token.isEmpty { return token }
        if let token = request.field("x-consul-token"), !token.isEmpty { return Array(token) }
        guard let field = request.field("authorization"),
            field.starts(with: "bearer ".utf8, by: { $0 | 32 == $1 })
        else { return nil }
        return Array(field.dropFirst(7))
    }

    // MARK: Parameters

    var filter: [UInt8]? { query["filter"].flatMap { $0.value.isEmpty ? nil : $0.value } }

    var wantsText: Bool {
        query["format"].map { $0.text == "text" }
            ?? (request.fieldText("accept")?.hasPrefix("text/plain") == true)
    }

    func has(_ parameter: String) -> Bool { query[parameter] != nil }

    func texts(_ parameter: String) -> [String] {
        query.parameters.filter { $0.name == parameter }.map { String(decoding: $0.value, as: UTF8.self) }
    }

    func number(_ parameter: String) throws(ConsulError) -> UInt64? {
        guard let given = query[parameter] else { return nil }
        guard let number = given.unsigned else {
            throw .badRequest("Invalid \(parameter): \(quoted(given.value))")
        }
        return number
    }

    /// Returns a Boolean parameter, which is true if it has no value.
    func flag(_ parameter: String) throws(ConsulError) -> Bool? {
        switch texts(parameter).first?.lowercased() {
        case nil: return nil
        case "", "1", "t", "true": return true
        case "0", "f", "false": return false
        default: throw .badRequest("Invalid value for ?\(parameter)")
        }
    }

    func duration(_ parameter: String) throws(ConsulError) -> Instant.TimeAmount? {
        guard let text = query[parameter]?.value, !text.isEmpty else { return nil }
        guard let duration = Instant.TimeAmount(parsing: text) else {
            throw .badRequest("Invalid \(parameter) time")
        }
        return duration
    }

    /// Returns the rest of the path as the name of a `subject`.
    func name(of subject: String) throws(ConsulError) -> String {
        guard !argument.isEmpty else { throw .badRequest("Missing \(subject)") }
        guard let name = String(checked: argument[...]), Store.Limits.isValidName(name) else {
            throw .badRequest("Invalid \(subject): \(quoted(argument))")
        }
        return name
    }

    // MARK: Outcome

    func finish(_ response: Response) {
        guard has("pretty"), response.fieldText("Content-Type") == "application/json",
            response.body.count <= CallExecutor.maxInlineBytes,
            let value = try? JSONValue(parsing: response.body)
        else { return end(response) }
        var pretty = response
        pretty.body = value.serialized(pretty: true) + [UInt8(ascii: "\n")]
        end(pretty)
    }

    package func refuse(_ refusal: Refusal) {
        var response: Response = ConsulError(refusal).response
        if case .limited(let exceeded) = refusal {
            response.addField("Retry-After", String(exceeded.retryAfter))
            response.closes = exceeded.limit == .connections
        }
        if case .overloaded = refusal { response.addField("Retry-After", "1" as StaticString) }
        if case .denied(.unknownPrincipal) = refusal { caller = nil }
        end(response)
    }

    package func fail(_ error: ConsulError) { end(error.response) }

    /// Ends the call because its client is gone.
    package func cancel() { end(nil) }

    private func end(_ response: Response?) {
        guard !isFinished else { return }
        isFinished = true
        cleanUp.take()?()
        charge(bytes: response?.body.count ?? 0)
        closeAccount()
        channel.finish(self, response)
    }
}

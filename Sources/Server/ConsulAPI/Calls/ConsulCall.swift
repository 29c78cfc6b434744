package import Admission
package import HTTP
import JSON
import Primitives
import Store

/// The connection of a call.
package protocol ConsulChannel: AnyObject {
    /// Whether another thread has the connection.
    var rendersElsewhere: Bool { get }
    /// Says that the response may take long.
    func beginLongPoll()
    /// Called once for each call. `response` is nil if the client is gone.
    func finish(_ call: ConsulCall, _ response: Response?)
    /// Called instead if the connection's thread is to render a response of about `bytes`, with status 200.
    func finish(_ call: ConsulCall, bytes: Int, render: @escaping @Sendable () -> Response)
}

/// One request, from its arrival to its response.
package final class ConsulCall: Ticket {
    package let request: Request
    package let channel: any ConsulChannel
    /// Nil if this node has no replica for the call's port.
    let backend: (any ConsulBackend)?
    private let parsed: ConsulRequest
    package private(set) var isFinished = false
    /// Releases what the call holds while it waits.
    var cleanUp: (() -> Void)?

    package init(
        _ request: Request, _ parsed: ConsulRequest, from client: ClientInfo, on channel: any ConsulChannel,
        to backend: (any ConsulBackend)?
    ) {
        self.request = request
        self.parsed = parsed
        self.channel = channel
        self.backend = backend
        super.init(client: client)
    }

    package var route: ConsulRoute? { parsed.route }
    var parseError: ConsulError? { parsed.error }
    var argument: [UInt8] { parsed.argument }
    var query: Query { parsed.query }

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

    // MARK: Body

    func bodyObject() throws(ConsulError) -> RequestObject {
        if case .object(let object) = parsed.body { object } else { try RequestObject(body: request.body) }
    }

    func bodyOperations() throws(ConsulError) -> [KeyOperation] {
        if case .operations(let operations) = parsed.body { return operations }
        return try TransactionEndpoint.operations(in: request.body)
    }

    // MARK: Outcome

    /// Whether the connection's thread may render the response. A rate limit needs the exact size.
    var defersRendering: Bool { channel.rendersElsewhere && !hasLimits && !has("pretty") }

    /// Sends a response of about `bytes` with status 200.
    func finish(bytes: Int, render: @escaping @Sendable () -> Response) {
        guard defersRendering else { return finish(render()) }
        if close(charging: bytes) { channel.finish(self, bytes: bytes, render: render) }
    }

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
        if close(charging: response?.body.count ?? 0) { channel.finish(self, response) }
    }

    /// Returns false if the call was finished before.
    private func close(charging bytes: Int) -> Bool {
        guard !isFinished else { return false }
        isFinished = true
        cleanUp.take()?()
        charge(bytes: bytes)
        closeAccount()
        return true
    }
}

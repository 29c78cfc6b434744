import Admission
package import HTTP
import Store

/// The parsed parts of a request. Parsing needs no state, so the connection's thread can do it.
package struct ConsulRequest: Sendable {
    enum Body {
        case operations([KeyOperation])
        case object(RequestObject)
    }

    /// Parameters that would change the result, and are therefore not ignored like unknown ones.
    private static let unsupportedParameters: Set = [
        "filter", "hash", "peer", "sameness-group", "segment", "ns", "partition",
    ]

    private(set) var route: ConsulRoute?
    /// The decoded rest of the path after the route.
    private(set) var argument: [UInt8] = []
    private(set) var query: Query = Query()
    /// Why the path or the parameters are invalid. It is reported once the call is admitted.
    private(set) var error: ConsulError?
    /// Nil if the endpoint has to parse the body.
    private(set) var body: Body?

    /// With `parsesBody`, a small and valid body is parsed too.
    package init(_ request: Request, datacenter: String, parsesBody: Bool) {
        do throws(ConsulError) {
            try parseTarget(of: request, datacenter: datacenter)
        } catch { self.error = error }
        guard parsesBody, error == nil, route != .key, 1...SizeLimits.eagerBodyBytes ~= request.body.count
        else { return }
        if route == .transaction {
            body = try? .operations(TransactionEndpoint.operations(in: request.body))
        } else {
            body = try? .object(RequestObject(body: request.body))
        }
    }

    /// Parses the path and the parameters that all routes share.
    private mutating func parseTarget(of request: Request, datacenter: String) throws(ConsulError) {
        let (route, argument) = try ConsulRoute.match(request)
        self.route = route
        self.argument = argument
        guard ["", "default"].contains(request.fieldText("x-consul-namespace") ?? "") else {
            throw .unsupported("the header X-Consul-Namespace: a namespace has a port of its own")
        }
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
}

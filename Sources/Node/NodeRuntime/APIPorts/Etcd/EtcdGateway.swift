import API
import Admission
import EtcdAPI
import HTTP
import NodeServices
import Primitives
import Transport

extension DecodedRequest: ParsedRequest {}

extension KVRequestDecoder {
    func decode(gateway request: Request) -> DecodedRequest? {
        EtcdMethod.at(gatewayPath: request.path).flatMap { decode(request.body, of: $0, .json) }
    }
}

/// Routes the plain HTTP requests of an etcd port: the JSON gateway's calls, and probes such as `/health`.
struct EtcdGateway {
    let api: HTTPAPI
    let gate: ConnectionGate

    func serve(
        _ request: Request, _ decoded: DecodedRequest?, on exchange: some GatewayExchange, at now: Instant,
        _ delegate: some EtcdTransportDelegate
    ) {
        let origin: String?
        do throws(Problem) {
            try gate.checkHost(of: request, hasCertificate: exchange.client.certificateName != nil)
            origin = try api.allowedOrigin(of: request)
        } catch { return exchange.respond(Self.text(error.code.status, error.detail)) }
        guard let method = EtcdMethod.at(gatewayPath: request.path) else {
            if delegate.serve(request, from: exchange.client, respond: { exchange.respond($0) }) { return }
            if let problem = Problem(misdirectedConsulRequest: request) {
                return exchange.respond(Self.text(problem.code.status, problem.detail))
            }
            return exchange.respond(Self.text(404, "Not Found"))
        }
        guard request.method == .post else {
            return exchange.respond(Self.response(toOther: request.method, origin))
        }
        let channel: GatewayChannel = GatewayChannel(
            exchange, isStream: method.streamsResponses, allowedOrigin: origin)
        let call: EtcdCall = EtcdCall(method, .json, from: exchange.client, on: channel)
        exchange.attach(call, channel)
        call.socketWait = request.socketWait
        call.occupiesConnection = exchange is HTTP1Exchange
        call.token = request.field("authorization").map(Array.init)
        if let timeout = request.field("grpc-timeout") {
            call.deadline = Instant(grpcTimeout: Array(timeout), after: now.earlier(by: request.socketWait))
        }
        call.requiresLeader = request.fieldText("grpc-metadata-hasleader") == "true"
        do throws(EtcdError) {
            for message in method.streamsRequests
                ? try GatewayFormat.messages(in: request.body) : [request.body]
            {
                call.receive(message, decoded: decoded)
            }
        } catch { return call.finish(error) }
        call.halfClose()
        if !call.isFinished { delegate.begin(call) }
    }

    static func text(_ status: Int, _ text: String) -> Response {
        var response = Response(
            status: status, contentType: "text/plain; charset=utf-8", body: Array("\(text)\n".utf8))
        response.addField("X-Content-Type-Options", "nosniff" as StaticString)
        return response
    }

    private static func response(toOther method: Method, _ allowedOrigin: String?) -> Response {
        var response = method == .options ? Response(status: 200) : text(405, "Method Not Allowed")
        response.addField("Allow", "POST, OPTIONS" as StaticString)
        guard let allowedOrigin else { return response }
        response.addField("Access-Control-Allow-Origin", allowedOrigin)
        response.addField("Access-Control-Allow-Methods", "POST, OPTIONS" as StaticString)
        response.addField(
            "Access-Control-Allow-Headers", "accept, content-type, authorization" as StaticString)
        return response
    }
}

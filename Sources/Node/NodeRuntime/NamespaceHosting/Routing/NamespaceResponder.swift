import API
import Admission
import HTTP
import NodeServices
import Primitives
import ReplicaRuntime
import Store

/// Responds to the requests for a namespace that reach no replica. With authentication, only known users are
/// relayed, redirected or told that a namespace is missing.
struct NamespaceResponder {
    /// The name is the client's text, and goes into the audit log.
    private static let maxNameLength: Int = 80

    private let root: RootReplica
    private let responder: Responder
    private let gate: ConnectionGate
    private let transport: HTTPTransport
    private let relay: RelayClient
    private let frontend: RelayFrontend

    init(
        root: RootReplica, responder: Responder, transport: HTTPTransport, gate: ConnectionGate,
        relay: RelayClient, frontend: RelayFrontend
    ) {
        self.responder = responder
        self.gate = gate
        self.transport = transport
        self.relay = relay
        self.root = root
        self.frontend = frontend
    }

    var api: HTTPAPI { responder.api }

    func redirect(_ pending: NamespaceRequest, to replicas: [String]) {
        admit(pending, .denialsOnly) { _ in
            let response = responder.api.redirect(
                pending.request, to: replicas, context: root.core.responseContext())
            send(response, to: pending)
        }
    }

    func reject(_ pending: NamespaceRequest, _ problem: Problem) {
        // A node that is stopping or out of service must not authenticate, and says so to every client.
        guard problem.code == .shuttingDown || problem.code == .outOfService else {
            return admit(pending, .denialsOnly) { _ in send(problem, to: pending) }
        }
        var problem = problem
        problem.closesConnection = true
        if admits(pending) { send(problem, to: pending) }
    }

    /// Only another node gets this response, so it needs no admission.
    func rejectAsMoved(_ pending: NamespaceRequest) {
        var response: Response = api.problem(.shardMoved, context: root.core.responseContext())
        response.addField(RelayMessage.movedHeader, "1")
        transport.respond(to: pending.handle, response)
    }

    /// Returns whether the request's connection and host are acceptable, and rejects it if not.
    private func admits(_ pending: NamespaceRequest) -> Bool {
        if let rejection = gate.rejection(
            of: pending.request, from: transport.connectionInfo(of: pending.handle))
        {
            send(rejection, to: pending)
        } else if let problem = responder.api.originProblem(of: pending.request) {
            send(problem, to: pending)
        } else {
            return true
        }
        return false
    }

    /// Calls `proceed` with the request to forward if the client may have this node relay it.
    func admitForRelay(
        _ pending: NamespaceRequest, then proceed: @escaping (Request) -> Void
    ) {
        // A CORS preflight request has no credentials.
        if pending.request.method == .options { return admits(pending) ? proceed(pending.request) : () }
        admit(pending, .relaying(defersRenewals: true), then: proceed)
    }

    /// Calls `proceed` if the root replica admits the request, and rejects it otherwise.
    func admit(
        _ pending: NamespaceRequest, _ metering: Metering,
        then proceed: @escaping (Request) -> Void
    ) {
        guard admits(pending) else { return }
        let ticket: Ticket = begin(pending)
        if transport.origin(of: pending.handle) == nil { ticket.metering = metering }
        let namespace: String = pending.baseName ?? Namespace.split(pending.name).namespace
        // Streams may never end, so only room for a short request is worth waiting for.
        let room: Requirement = Requirement(on: relay) { [relay] in
            relay.hasRoom(for: relay.owner(of: pending.handle, inNamespace: namespace), isLongLived: false)
        }
        let isRelayed: Bool = metering != .denialsOnly
        root.replica.admission.admit(
            UnroutedCall(
                request: pending.request, handle: pending.handle, ticket: ticket, api: responder.api,
                relayedNamespace: namespace,
                relayRequirement: isRelayed ? room : nil, proceed: proceed), from: frontend)
    }

    func send(_ problem: Problem, to pending: NamespaceRequest) {
        let api = responder.api
        send(
            api.problem(
                problem, traits: api.traits(of: pending.request), context: root.core.responseContext()),
            to: pending)
    }

    func send(_ response: Response, to pending: NamespaceRequest) {
        begin(pending)
        responder.send(pending.handle, response)
    }

    @discardableResult private func begin(_ pending: NamespaceRequest) -> Ticket {
        let ticket: InFlightRequest = InFlightRequest(
            audited: AuditedRequest(pending.request),
            connectionInfo: transport.connectionInfo(of: pending.handle),
            startedAt: root.now)
        ticket.metering = .unmetered
        if !root.replica.admission.access.isEnabled { ticket.keepHead(of: pending.request) }
        ticket.namespace =
            pending.name.utf8.count <= Self.maxNameLength
            ? pending.name : String(decoding: pending.name.utf8.prefix(Self.maxNameLength), as: UTF8.self)
        responder.inFlight.begin(ticket, on: pending.handle)
        return ticket
    }
}

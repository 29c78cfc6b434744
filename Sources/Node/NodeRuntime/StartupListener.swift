import API
import Backups
import HTTP
import NodeServices
import NodeSettings
import Platform
import Primitives
import Replication
import Transport

/// Serves the node's port while another thread prepares its data directory. It responds to probes, records
/// the peers that make contact, and queues client requests until the node runs. A standby rejects them.
struct StartupListener {
    /// How long a client request is queued while the node starts. A bootstrap finishes within this time; a
    /// join may take much longer.
    private static let holdTimeout = Instant.TimeAmount.seconds(3)

    private let discovery: Discovery
    private let admission: ConnectionGate
    private let standby: Standby?
    private let api: HTTPAPI
    private var held: [(connection: ConnectionID, request: Request, deadline: Instant)] = []
    private var inbound: [Inbound] = []

    init(
        _ configuration: NodeConfiguration, _ discovery: Discovery, _ admission: ConnectionGate,
        standby: Standby? = nil
    ) {
        self.standby = standby
        (self.discovery, self.admission) = (discovery, admission)
        api = HTTPAPI(
            settings: HTTPAPI.Settings(
                nodeName: configuration.name, advertisedURL: "", clusterName: configuration.clusterName,
                version: parleyVersion))
    }

    /// Returns the requests that the node still has to handle, or nil if a signal asked the process to stop.
    mutating func run(_ server: inout HTTPServer, _ poller: inout Poller) throws -> [Inbound]? {
        let signals = try SignalSource()
        try poller.add(signals.descriptor, token: PollerToken.signals, for: .read)
        defer { poller.remove(signals.descriptor) }
        let done = try Mailbox<Result<Void, any Error>>(capacity: 1)
        try poller.add(done.wakeup.descriptor, token: PollerToken.mailbox, for: .read)
        defer { poller.remove(done.wakeup.descriptor) }
        _ = try startThread(named: "discovery", owning: discovery) { [standby] discovery in
            _ = done.post(
                Result { if let standby { try standby.run() } else { try discovery.prepareDirectory() } })
        }
        var ready: [Poller.Ready] = []
        var results: [Result<Void, any Error>] = []
        while results.isEmpty {
            let deadline = min(server.deadline, held.first?.deadline ?? .never)
            poller.wait(until: inbound.isEmpty ? deadline : .zero, into: &ready)
            let now = Clock.now()
            for event in ready {
                if server.owns(event.token) {
                    server.handle(event, at: now, on: poller, into: &inbound)
                } else if event.token == PollerToken.mailbox {
                    done.drain(into: &results)
                } else if signals.next() != nil {
                    return nil
                }
            }
            server.decrypt(into: &inbound)
            if server.deadline <= now { server.expire(at: now, on: poller, into: &inbound) }
            handleInbound(&server, at: now)
            server.flush(at: now, on: poller, into: &inbound)
            if admission.takeRejections().contains(where: { $0.peerURL != nil }) {
                discovery.recordUnprovenCaller()
            }
        }
        try results[0].get()
        return held.map { .request($0.connection, $0.request) } + inbound
    }

    private mutating func handleInbound(_ server: inout HTTPServer, at now: Instant) {
        let events = inbound
        inbound = []
        for event in events {
            switch event {
            case .request(let connection, let request):
                guard let response = response(to: request, from: server.connectionInfo(of: connection)) else {
                    held.append((connection, request, now + Self.holdTimeout))
                    continue
                }
                server.respond(to: connection, response, at: now, into: &inbound)
            case .closed(let connection): held.removeAll { $0.connection == connection }
            case .drained: break
            }
        }
        let expired = held.prefix { $0.deadline <= now }
        for request in expired {
            server.respond(to: request.connection, unavailable, at: now, into: &inbound)
        }
        held.removeFirst(expired.count)
    }

    /// Returns the immediate response to a request, or nil if the request should be queued until the node
    /// runs.
    private func response(to request: Request, from connectionInfo: ConnectionInfo) -> Response? {
        if let rejection = admission.rejection(of: request, from: connectionInfo) {
            // The server rejects only requests with a body by itself.
            if rejection.problem == .unprovenPeer, request.field("parley-peer-url") != nil {
                discovery.recordUnprovenCaller()
            }
            return rejection
        }
        if request.path.elementsEqual("/livez".utf8) {
            return Response(status: 200, contentType: "text/plain", body: Array("ok\n".utf8))
        }
        if let standby, !request.hasPathPrefix("/peer/") { return response(to: request, of: standby) }
        if ["/readyz", "/startupz"].contains(where: { request.path.starts(with: $0.utf8) }) {
            return unavailable
        }
        guard request.hasPathPrefix("/peer/") else { return nil }
        if request.path.elementsEqual(PeerKeyring.path.utf8) { return admission.keyring.respond(to: request) }
        if standby == nil, admission.isProvenPeer(request, from: connectionInfo),
            let cluster = Self.cluster(of: request)
        {
            discovery.recordCaller(at: request.fieldText("parley-peer-url"), of: cluster)
        }
        var response = unavailable
        response.setField(PeerProbe.processHeader, discovery.process)
        return response
    }

    private func response(to request: Request, of standby: Standby) -> Response {
        if request.path.elementsEqual("/metrics".utf8) {
            return Response(status: 200, contentType: "text/plain; version=0.0.4", body: standby.metrics)
        }
        // An orchestrator must not restart a standby for never becoming ready.
        guard request.path.elementsEqual("/startupz".utf8) else { return unavailable }
        return Response(status: 200, contentType: "text/plain", body: Array("ok\n".utf8))
    }

    /// An upgrade counts as contact. The first message needs another connection, which may come too late.
    private static func cluster(of request: Request) -> ClusterID? {
        request.path.elementsEqual(ChannelUpgrade.path.utf8)
            ? ChannelUpgrade(query: request.query)?.cluster : (try? Envelope(decoding: request.body))?.cluster
    }

    private var unavailable: Response {
        api.problem(
            .noLeader,
            detail: standby?.summary
                ?? "this node is starting: its data directory is empty, and it is looking for its cluster",
            context: ResponseContext(revision: .zero))
    }
}

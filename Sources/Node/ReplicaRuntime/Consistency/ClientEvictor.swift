import API
import Admission
import HTTP
import NodeServices
import NodeSettings
import Replication

/// Ends all requests of one store when its replica goes out of service.
final class ClientEvictor: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let inFlight: InFlightRequests
    private let streams: Streams
    private let responder: Responder
    private let reaper: StaleClientReaper

    init(core: ReplicaCore, streams: Streams, responder: Responder, reaper: StaleClientReaper) {
        environment = core.environment
        self.core = core
        transport = responder.transport
        inFlight = responder.inFlight
        self.streams = streams
        self.responder = responder
        self.reaper = reaper
    }

    func endClientRequests(_ reason: OutOfService) {
        // Streams get a last line that sends the client to another node.
        reaper.endStaleClients()
        for (handle, request) in inFlight.all where transport.isWaiting(handle) {
            if !request.isConcluded {
                reject(handle, request.audited.isMutating ? .outcomeUnknown : .outOfService, reason)
            } else if let format = streams.format(of: handle) {
                let problem: Problem = Problem(.outOfService, reason.message(node: configuration.name))
                transport.endStream(handle, responder.api.lastLine(problem, format, context: nil))
            } else {
                // Close the connection, so that the client does not mistake the partial body for a complete
                // one.
                transport.close(handle)
            }
            responder.notifyClosed(handle)
        }
    }

    /// Rejects a request and closes its connection, so that a load balancer picks another node and no late
    /// result is sent.
    private func reject(_ handle: RequestHandle, _ code: ProblemCode, _ reason: OutOfService) {
        var response = responder.api.problem(
            code, detail: reason.message(node: configuration.name), context: core.responseContext())
        response.closes = true
        responder.send(handle, response)
    }
}

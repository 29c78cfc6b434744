// What a node does once `Node.takeOutOfService` was called, whatever the reason: it rejects client requests,
// ends those in flight, takes no backups, and keeps serving diagnostics.
import API
import Findings
import HTTP
import HTTPServer
import NodeCore
import Primitives

extension Plan {
    /// Whether the request is about the node rather than about the replicated data.
    var isDiagnostic: Bool {
        switch self {
        case .answer, .transitions, .audit, .fault: true
        case .local(let plan):
            switch plan.view {
            case .doctor, .metrics, .probe, .health, .cluster, .members, .member, .leader, .raft, .raftLog,
                .transitions, .state, .gossip, .detector, .clock, .verify:
                true
            default: false
            }
        default: false
        }
    }
}

extension OutOfService {
    /// The reason and the advice in one line.
    func message(node: String) -> String { "\(node) is out of service: \(reason); \(advice)" }
}

extension NodeLoop {
    /// Rejects a request unless the node is in service or the request is diagnostic. Returns whether it did.
    func rejectsOutOfService(_ plan: borrowing Plan, on connection: ConnectionID) -> Bool {
        guard let outOfService, !plan.isDiagnostic else { return false }
        reject(connection, .outOfService, outOfService)
        return true
    }

    /// Called at the end of each turn while the node is out of service.
    func stayOutOfService(_ reason: OutOfService) {
        // A scheduled backup would copy the untrusted state, so it counts as failed.
        backupClock?.next = .never
        backupClock?.hasFailed = true
        keptChanges = nil
        guard outOfService == nil else { return }
        outOfService = reason
        doctor.backupFailure = "the node is out of service"
        doctor.diagnosis = nil
        report(.warning(reason.message(node: configuration.name)))
        endClientRequests(reason)
    }

    private func endClientRequests(_ reason: OutOfService) {
        // These have a last line that sends the client to another node.
        endHolds()
        endWatches()
        for (connection, request) in underWay.all where server.isWaiting(connection) {
            if !request.hasEnded {
                reject(connection, request.asked.isChange ? .outcomeUnknown : .outOfService, reason)
            } else if streams.has(connection) {
                server.endStream(connection, at: now, into: &inbound)
            } else {
                // A partial body must not pass for a whole one.
                server.close(connection)
            }
            forget(connection)
        }
    }

    /// Closes the connection too, so that a load balancer picks another node and no late result is sent.
    private func reject(_ connection: ConnectionID, _ code: ProblemCode, _ reason: OutOfService) {
        var response = api.problem(code, detail: reason.message(node: configuration.name), context: context())
        response.closes = true
        answer(connection, response)
    }

    /// The check of `/readyz` and `/health`.
    var serviceCheck: NodeStatus.Check {
        .init(
            name: "service", probes: [.readyz], isPassing: outOfService == nil,
            reason: outOfService?.message(node: configuration.name) ?? "it is in service")
    }

    /// The doctor's view of it.
    var serviceFigures: [any Judged] {
        guard let outOfService else { return [] }
        return [
            OutOfServiceFigures(
                code: outOfService.code, reason: outOfService.reason, advice: outOfService.advice,
                directory: configuration.dataDirectory)
        ]
    }
}

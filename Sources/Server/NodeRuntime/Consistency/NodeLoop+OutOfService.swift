// What a node does once `Node.takeOutOfService` was called, whatever the reason: it rejects client requests,
// ends those in flight, fails /readyz, and keeps serving diagnostics.
import API
import Diagnostics
import HTTP
import HTTPServer
import NodeCore
import Primitives
import WAL

extension Plan {
    /// Whether the request is about the node rather than about the replicated data.
    var isDiagnostic: Bool {
        switch self {
        case .answer, .transitions, .audit, .fault: true
        // Checked again once the body is parsed.
        case .deferred(let route): ["/faults", "/clock"].contains { route.entry.pattern.hasPrefix($0) }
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
        guard outOfService == nil else { return }
        outOfService = reason
        markOutOfService()
        doctor.diagnosis = nil
        report(.warning(reason.message(node: configuration.name)))
        endClientRequests(reason)
    }

    /// Keeps a node out of service that was so before its restart. Called before the first turn.
    func restoreOutOfService() throws(StartError) {
        let reason: OutOfService?
        do throws(DiskError) {
            reason = try OutOfServiceMarker.read(from: configuration.dataDirectory, on: PosixDisk())
        } catch {
            throw .failure("the data directory can't be read: \(error)")
        }
        guard let reason else { return }
        consistency.isMarked = true
        node.takeOutOfService(reason, at: now, wall: wall)
        stayOutOfService(reason)
    }

    /// Records the reason in the data directory, or tries again a second later.
    func markOutOfService() {
        guard !consistency.isMarked, let reason = node.outOfService else { return }
        do throws(DiskError) {
            consistency.isMarked = try OutOfServiceMarker.write(
                reason, to: configuration.dataDirectory, on: PosixDisk())
        } catch {
            consistency.deadline = min(consistency.deadline, now + .seconds(1))
            guard !consistency.hasLoggedMarker else { return }
            consistency.hasLoggedMarker = true
            report(.warning("the data directory can't record yet that the node is out of service: \(error)"))
        }
    }

    /// The reason has ended by itself.
    func returnToService() {
        outOfService = nil
        doctor.diagnosis = nil
        report(.notice("this node is in service again"))
    }

    private func endClientRequests(_ reason: OutOfService) {
        // Streams get a last line that sends the client to another node.
        endStaleClients()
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
        guard let outOfService else { return foreignCallerFigures }
        return [
            OutOfServiceFigures(
                code: outOfService.code, reason: outOfService.reason, advice: outOfService.advice,
                directory: configuration.dataDirectory)
        ]
    }
}

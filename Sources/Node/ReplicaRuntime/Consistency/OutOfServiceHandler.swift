import API
import Admission
package import Diagnostics
import HTTP
import NodeServices
import NodeSettings
import Platform
import Primitives
import Replication
import Storage
import WAL

extension Plan {
    /// Whether the request is about the node rather than about the replicated data.
    var isDiagnostic: Bool {
        switch self {
        case .response, .transitions, .audit, .fault: true
        case .join(let plan): plan.isRead
        // The body is not parsed yet, so decide by the route. The request is checked again after parsing.
        case .deferred(let route): ["/faults", "/clock"].contains { route.entry.pattern.hasPrefix($0) }
        case .local(let plan):
            switch plan.view {
            case .doctor, .metrics, .probe, .health, .cluster, .members, .member, .leader, .raft, .raftLog,
                .transitions, .state, .gossip, .detector, .clock, .verify, .metricsHistory, .clusterMetrics:
                true
            default: false
            }
        default: false
        }
    }
}

extension OutOfService {
    /// The reason and the advice in one line.
    package func message(node: String) -> String { "\(node) is out of service: \(reason); \(advice)" }
}

/// Handles a node that is out of service (see `RaftNode.takeOutOfService`): ends the client requests in
/// flight and fails `/readyz`.
package final class OutOfServiceHandler: EnvironmentAccess {
    private static let pollInterval: Instant.TimeAmount = .milliseconds(10)

    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private let doctor: Doctor
    private let validator: PeerValidator
    private let evictor: ClientEvictor
    /// Whether the data directory has the marker file that records that this node is out of service.
    private var isMarked = false
    private let pool: WorkerPool
    private var markerWrite: BackgroundTask<Result<Bool, DiskError>>?
    private var hasLoggedMarkerFailure = false
    private var markerRetry = Instant.never

    init(
        core: ReplicaCore, doctor: Doctor, streams: Streams, responder: Responder, logWorkers: WorkerPool,
        validator: PeerValidator, reaper: StaleClientReaper
    ) {
        environment = core.environment
        self.core = core
        self.doctor = doctor
        self.validator = validator
        pool = logWorkers
        evictor = ClientEvictor(core: core, streams: streams, responder: responder, reaper: reaper)
    }

    var deadline: Instant { markerRetry }

    func followState() {
        if markerRetry <= now {
            markerRetry = .never
            writeMarker()
        }
        if let reason = core.node.outOfService {
            stayOutOfService(reason)
        } else if core.outOfService != nil {
            returnToService()
        }
    }

    /// Called at the end of each event loop iteration while the node is out of service.
    private func stayOutOfService(_ reason: OutOfService) {
        guard core.outOfService == nil else { return }
        core.outOfService = reason
        writeMarker()
        doctor.diagnosis = nil
        report(.warning(reason.message(node: configuration.name)))
        evictor.endClientRequests(reason)
    }

    /// Takes the node out of service again if it was out of service before its restart. Called before the
    /// event loop starts.
    func restore(from records: ReplicaRecords) throws(StartError) {
        let reason: OutOfService?
        do throws(DiskError) {
            reason = try records.outOfService.get()
        } catch {
            throw .failure("the data directory can't be read: \(error)")
        }
        guard let reason else { return }
        isMarked = true
        core.node.takeOutOfService(reason, at: now, wall: wall)
        stayOutOfService(reason)
    }

    /// Writes the marker file that records why the node is out of service. A failed write is retried a second
    /// later.
    func writeMarker() {
        guard !isMarked, let reason = core.node.outOfService else { return }
        let directory: String = configuration.dataDirectory
        markerWrite =
            markerWrite
            ?? BackgroundTask(on: pool) { _ in
                Result { () throws(DiskError) in
                    try OutOfServiceMarker.write(reason, to: directory, on: PosixDisk())
                }
            }
        guard let result = markerWrite?.result else { return markerRetry = now + Self.pollInterval }
        markerWrite = nil
        do throws(DiskError) {
            isMarked = try result.get()
        } catch {
            markerRetry = min(markerRetry, now + .seconds(1))
            guard !hasLoggedMarkerFailure else { return }
            hasLoggedMarkerFailure = true
            report(
                .warning("cannot yet record in the data directory that the node is out of service: \(error)"))
        }
    }

    /// Resumes service after the cause has cleared by itself.
    private func returnToService() {
        core.outOfService = nil
        doctor.diagnosis = nil
        report(.notice("this node is in service again"))
    }

    /// The "in service" check that `/readyz` and `/health` report.
    var readinessCheck: NodeStatus.Check {
        .init(
            name: "service", probes: [.readyz], isPassing: core.outOfService == nil,
            reason: core.outOfService?.message(node: configuration.name) ?? "the node is in service")
    }

    /// Whether the node is in service, as checks for `parley doctor`.
    package var stats: [any DiagnosticCheck] {
        guard let outOfService = core.outOfService else { return validator.foreignCallerStats }
        return [
            OutOfServiceStats(
                code: outOfService.code, reason: outOfService.reason, advice: outOfService.advice,
                directory: configuration.dataDirectory)
        ]
    }
}

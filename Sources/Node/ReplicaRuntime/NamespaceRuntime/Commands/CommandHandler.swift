import API
import Admission
import HTTP
import NodeServices
import Primitives
import Reservations
import Store

/// One item of a frame, at the shard that it is for.
final class CommandCall: CallDescription {
    let item: CommandFrame.Item
    let record: InFlightRequest
    private let index: Int
    private let reply: FrameReply

    init(_ item: CommandFrame.Item, at index: Int, reply: FrameReply, arrivedAt: Instant) {
        self.item = item
        self.index = index
        self.reply = reply
        record = InFlightRequest(
            audited: item.command.audited, connectionInfo: item.sender.client, startedAt: arrivedAt)
        record.metering = .unmetered
        record.readKey = item.command.key
        record.id = item.write?.id
    }

    var ticket: Ticket { record }
    /// The ticket gets its caller from the frame.
    var credentials: Credentials { .malformed }
    var identityRule: IdentityRule { .whileAuthIsEnabled }
    var exposure: Exposure { .data }
    var size: Int { item.command.value.count }
    var declaredClass: CallClass { .ordinary }
    var operation: Store.Operation? { nil }
    var permissions: [RequiredPermission] { [item.command.permission] }
    var mayWrite: Bool { item.write != nil }
    var queueTimeout: Instant.TimeAmount { item.command.timeout }
    var readinessTimeout: Instant.TimeAmount { item.command.timeout }
    var isAwaited: Bool { reply.isAwaited }

    func finish(_ result: CommandResult) { reply.add(result, at: index) }
}

/// The frontend for the commands that other nodes relay to one carried shard.
///
/// It declines what is not plain, such as a denial. The command then comes again as an HTTP request.
final class CommandHandler: EnvironmentAccess {
    private static let maxCallers: Int = 1_024

    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let admission: AdmissionControl
    private let submitter: CommandSubmitter
    private let responder: Responder
    private let mirror: AccessMirror
    private let quorum: QuorumMonitor
    private let doctor: Doctor
    /// By the text of their principals.
    private var callers: [String: ResolvedPrincipal] = [:]

    init(
        core: ReplicaCore, admission: AdmissionControl, submitter: CommandSubmitter, responder: Responder,
        mirror: AccessMirror, quorum: QuorumMonitor, doctor: Doctor
    ) {
        environment = core.environment
        self.core = core
        self.admission = admission
        self.submitter = submitter
        self.responder = responder
        self.mirror = mirror
        self.quorum = quorum
        self.doctor = doctor
    }

    /// A read must have its read index.
    func admit(_ call: CommandCall, accessVersion: UInt64) {
        // With other permissions, the sender's password or certificate might prove nothing.
        guard mirror.version == accessVersion else { return call.finish(.declined) }
        if !call.item.sender.principal.isEmpty {
            call.record.caller = caller(named: call.item.sender.principal)
            call.record.principal = call.record.caller?.principal
            guard call.record.caller != nil else { return call.finish(.declined) }
        }
        admission.admit(call, from: self)
    }

    private func caller(named text: String) -> ResolvedPrincipal? {
        let version: UInt64 = admission.access.version
        let time: WallTime = max(core.keyspace.lastTime, wall)
        if let known = callers[text], known.isCurrent(in: version, at: time) { return known }
        let caller: ResolvedPrincipal = ResolvedPrincipal(
            Principal(text), in: core.keyspace.access, root: mirror.rootAccess, at: time)
        guard caller.isCurrent(in: version, at: time) else { return nil }
        if callers.count >= Self.maxCallers { callers = [:] }
        callers[text] = caller
        return caller
    }

    // MARK: Reads

    private func read(_ call: CommandCall) {
        guard case .success(let row) = core.keyspace.row(call.item.command.key, at: nil) else {
            return call.finish(.declined)
        }
        guard let row else {
            var context: ResponseContext = core.responseContext()
            context.consistency = .linearizable
            return respond(
                to: call,
                responder.api.render(
                    missing: call.item.command.key, traits: RequestTraits(), context: context))
        }
        guard row.valueCount <= KeyCommand.maxValueBytes else { return call.finish(.tooLarge) }
        guard !responder.transport.buffers.responses.isFull else { return call.finish(.declined) }
        succeed(call, KeyResult(row, at: core.keyspace.revision))
    }

    // MARK: Writes

    private func write(_ call: CommandCall, as write: RelayMessage.Write) {
        guard core.keyspace.agreedLevel >= .writeIDs else { return call.finish(.declined) }
        // The shard's own table keeps the closure.
        let token: UInt64 = core.pending.insert(
            .proposal { [unowned self] result in
                switch result {
                case .success(let outcome): finish(call, outcome)
                case .failure(let problem): fail(call, problem)
                }
            })
        var stamp: WriteStamp = write.stamp
        stamp.copy = UInt32(truncatingIfNeeded: core.nextRequestID().low)
        submitter.submit(
            call.item.command, token: token, id: write.id, stamp: stamp, by: call.record.caller)
    }

    private func finish(_ call: CommandCall, _ outcome: Outcome) {
        var first: Outcome = outcome
        if case .replayed(let original, _) = outcome { first = original }
        switch first {
        case .put(let put): call.record.audited.details.revision = put.revision.rawValue
        case .deleted(0, _, _): call.record.audited.details.isUnchanged = true
        case .deleted(_, let revision, _): call.record.audited.details.revision = revision.rawValue
        default: if first.isDuplicate { return call.finish(.uncertain) }
        }
        let leader: String? = core.isLeader ? nil : core.leaderHint?.name
        if let result = KeyResult(outcome, leader: leader) { return succeed(call, result) }
        var context: ResponseContext = core.responseContext()
        context.requestID = call.record.id
        context.servedBy = leader
        respond(to: call, responder.api.render(outcome, of: call.item.command, context: context))
    }

    // MARK: Results

    func fail(_ call: CommandCall, _ problem: Problem) {
        if !core.acceptsWrites {
            // The HTTP relay finds the shard's new group.
            if problem.code.status == 503 { return call.finish(.declined) }
            if call.item.command.idempotencyKey != nil, problem.code == .outcomeUnknown {
                return call.finish(.uncertain)
            }
        }
        doctor.recordRejection(problem.code, at: now)
        var explained: Problem = problem
        if problem.detail == Problem(problem.code).detail, let cause = quorum.detail(for: problem.code) {
            explained.detail = cause
        }
        var context: ResponseContext = core.responseContext()
        context.requestID = call.record.id
        respond(to: call, responder.api.problem(explained, context: context))
    }

    private func succeed(_ call: CommandCall, _ result: KeyResult) {
        responder.recordResponse(to: call.record, Response(status: result.status))
        call.finish(.succeeded(result))
    }

    private func respond(to call: CommandCall, _ response: Response) {
        responder.recordResponse(to: call.record, response)
        call.finish(.responded(response))
    }
}

extension CommandHandler: Frontend {
    var traits: FrontendTraits {
        var traits: FrontendTraits = FrontendTraits()
        traits.challengesAtOnce = true
        return traits
    }

    func obstacle(to _: CommandCall) -> Obstacle? { nil }

    func isOpen(_ call: CommandCall) -> Bool { call.isAwaited && !admission.scheduler.isClosed }

    func assignConnection(of _: CommandCall, to _: Int) -> Bool { true }

    func serve(_ call: CommandCall) {
        // A read index may follow a seal, after which another group has newer data.
        guard core.acceptsWrites else { return call.finish(.declined) }
        if let relayed = call.item.write { write(call, as: relayed) } else { read(call) }
    }

    func refuse(_ call: CommandCall, _ refusal: Refusal) {
        // Repeating it here would add to the load.
        guard case .overloaded = refusal else { return call.finish(.declined) }
        let problem: Problem = HTTPAPI.problem(refusal, of: call.record)
        respond(to: call, responder.api.problem(problem, context: core.responseContext()))
    }
}

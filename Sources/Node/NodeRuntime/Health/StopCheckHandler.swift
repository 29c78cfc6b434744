import API
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Replication

/// Serves `GET /members/{name}/check-stop`, with reports that the peers made after the request arrived.
final class StopCheckHandler: EnvironmentAccess {
    private static let pollInterval: Instant.TimeAmount = .milliseconds(20)
    private static let maxPending: Int = 64

    private struct Pending {
        let member: MemberList.Member
        let traits: RequestTraits
        let handle: RequestHandle
        let arrivedAt: Instant
    }

    let environment: NodeEnvironment
    private let root: RootReplica
    private let responder: Responder
    private let transport: any ClientTransport
    private let survey: ReplicaSurvey
    private var pending: [Pending] = []
    private(set) var deadline: Instant = .never

    init(root: RootReplica, responder: Responder, survey: ReplicaSurvey) {
        self.responder = responder
        transport = responder.transport
        environment = root.environment
        self.root = root
        self.survey = survey
    }

    func serve(_ name: String, _ traits: RequestTraits, on handle: RequestHandle) {
        guard let member = memberList.member(named: name) else {
            return responder.reject(
                handle, .memberNotFound, traits, detail: "there is no member '\(name)'")
        }
        guard pending.count < Self.maxPending else {
            return responder.reject(
                handle, .overloaded, traits, detail: "too many stop checks are in progress")
        }
        pending.append(Pending(member: member, traits: traits, handle: handle, arrivedAt: now))
        deadline = .zero
    }

    func advance() {
        guard deadline <= now else { return }
        pending = pending.filter { transport.isWaiting($0.handle) && !finish($0) }
        deadline = pending.isEmpty ? .never : now + Self.pollInterval
    }

    /// Responds and returns true, unless the result depends on reports that may still arrive.
    private func finish(_ request: Pending) -> Bool {
        let groups: [GroupLayout] = survey.layouts(including: request.member.id)
        let nodes: [NodeID: NodeObservation] = survey.observe(
            Set(groups.flatMap(\.nodes)).subtracting([request.member.id]), since: request.arrivedAt)
        let risks: [StopCheck.Risk] = StopCheck.risks(
            ofStopping: request.member.id, groups: groups, nodes: nodes)
        guard
            risks.isEmpty || !nodes.values.contains(.silent)
                || now - request.arrivedAt >= ReplicaSurvey.timeout
        else { return false }
        let result: StopCheckResult = StopCheckResult(
            member: request.member.name, groupCount: groups.count,
            risks: risks.map { risk in
                .init(
                    name: risk.name, quorum: risk.quorum, available: risk.available.map(name(of:)),
                    unavailable: risk.unavailable.map(name(of:)))
            })
        let responder: Responder = responder
        responder.send(
            request.handle,
            responder.api.render(result, traits: request.traits, context: root.core.responseContext()))
        return true
    }
}

import API
import HTTP
import Messaging
import NodeServices
import NodeSettings
import Primitives
import ReplicaRuntime
import Transport

/// Serves `/faults`: injects and removes faults, and tells all peers to do the same.
final class FaultEndpoint: EnvironmentAccess {
    let environment: NodeEnvironment
    private let core: ReplicaCore
    private let transport: any ClientTransport
    private let peerChannel: any PeerChannel
    private let faultControl: FaultControl?
    private let tracer: RequestTracer
    private let responder: Responder
    private let injector: FaultInjector?

    init(
        core: ReplicaCore, peerChannel: any PeerChannel, tracer: RequestTracer, responder: Responder,
        faultControl: FaultControl?, injector: FaultInjector?
    ) {
        environment = core.environment
        self.core = core
        transport = responder.transport
        self.peerChannel = peerChannel
        self.faultControl = faultControl
        self.tracer = tracer
        self.responder = responder
        self.injector = injector
    }

    /// Handles a peer's response to a fault command. Returns false for any other transport report.
    func handleReport(_ event: PeerReport) -> Bool {
        guard faultControl != nil else { return false }
        switch event {
        case .responded(_, let batch, let status, _) where batch >= FaultControl.firstBatch:
            recordReply(batch, status: status)
        case .failed(_, let batch, _, _) where batch >= FaultControl.firstBatch:
            recordReply(batch, status: nil)
        default: return false
        }
        return true
    }

    func serve(_ plan: FaultPlan, on handle: RequestHandle) {
        guard let control = faultControl else {
            return responder.reject(
                handle, .featureDisabled, plan.traits,
                detail: "fault injection is not enabled: start the nodes with --enable-faults")
        }
        let action: FaultCommand.Action
        switch resolve(plan.action) {
        case .list:
            let status = control.status(memberList, at: now, wall: wall)
            return responder.send(
                handle,
                responder.api.render(fault: plan, status: status, context: core.responseContext()))
        case .order(let order): action = order
        case .unknownMember(let name):
            return responder.reject(
                handle, .memberNotFound, plan.traits, detail: "no member is called '\(name)'")
        }
        if case .heal(let id?) = action, !control.table.faults.contains(where: { $0.fault.id == id }) {
            return responder.reject(
                handle, .faultNotFound, plan.traits, detail: "no fault has the id '\(id)'")
        }
        guard control.changes.count < FaultControl.maxChanges else {
            return responder.reject(
                handle, .overloaded, plan.traits, detail: "too many fault changes are in progress")
        }
        var status = FaultStatus(items: [], total: control.table.total)
        // Apply the fault now, unless it pauses this node. A pause starts only after the node has notified
        // its peers and responded to the client.
        if !action.pauses(memberList.localID) {
            guard let done = injector?.apply(action) else {
                return responder.reject(handle, .tooManyFaults, plan.traits)
            }
            (status.isNew, status.healed) = done
        } else if control.table.count >= FaultTable.maxFaults {
            return responder.reject(handle, .tooManyFaults, plan.traits)
        }
        status.appliedOn = [configuration.name]
        sendToPeers(FaultControl.Change(handle: handle, plan: plan, action: action, status: status))
    }

    private enum Resolved { case list, order(FaultCommand.Action), unknownMember(String) }

    /// Replaces member names with node IDs.
    private func resolve(_ action: FaultPlan.Action) -> Resolved {
        let memberList = memberList
        var unknownMember: String?
        func nodeID(_ name: String) -> NodeID {
            if let member = memberList.member(named: name) { return member.id }
            unknownMember = unknownMember ?? name
            return .zero
        }
        var kind: Fault.Kind
        let span: Instant.TimeAmount
        switch action {
        case .list: return .list
        case .heal(let id): return .order(.heal(id: id))
        case .link(let from, let to, var effect, let hasSeed, let ttl):
            if !hasSeed { effect.seed = tracer.nextSpanID() >> 11 }
            kind = .link(from: from == "*" ? nil : nodeID(from), to: to == "*" ? nil : nodeID(to), effect)
            span = ttl
        case .groups(let groups, let bridge, let ttl):
            var numbers = groups.map { $0.map(nodeID) }
            let between = bridge.map(nodeID)
            let named = Set(numbers.joined()).union(between)
            let others = memberList.members.map(\.id).filter { !named.contains($0) }
            if !others.isEmpty { numbers.append(others) }
            kind = .partition(.groups(numbers, bridge: between))
            span = ttl
        case .oneWay(let from, let to, let ttl):
            kind = .partition(.oneWay(from: from.map(nodeID), to: to.map(nodeID)))
            span = ttl
        case .pause(let name, let length):
            kind = .pause(nodeID(name))
            span = length
        case .slowDisk(let name, let delay, let ttl):
            kind = .slowDisk(nodeID(name), delay)
            span = ttl
        }
        if let unknownMember { return .unknownMember(unknownMember) }
        var id: String?
        // A link has at most one fault, so a new one replaces the old.
        if case .link(let from, let to, _) = kind { id = faultControl?.table.fault(from: from, to: to)?.id }
        let own = configuration.name
        return .order(.set(id: id ?? faultControl?.nextID(own) ?? own, kind, ttl: span))
    }

    /// Sends a fault command to all peers. Injected network faults do not affect these requests.
    private func sendToPeers(_ change: FaultControl.Change) {
        var change = change
        for peer in memberList.peers {
            guard let batch = faultControl?.nextBatch() else { return }
            let order = FaultCommand(
                cluster: memberList.cluster, from: memberList.localID, to: peer.id, action: change.action)
            let url = peer.url + "/peer/faults"
            if peerChannel.post(.send(peer: peer.id, batch: batch, url: url, body: order.encode())) {
                change.pending[batch] = peer.id
            } else {
                change.status.unreachable.append(peer.name)
            }
        }
        guard let number = faultControl?.add(change) else { return }
        finish(number)
    }

    /// Records a peer's response to a fault command, or its failure to respond.
    private func recordReply(_ batch: UInt64, status: Int?) {
        guard let number = faultControl?.change(of: batch), var change = faultControl?.changes[number],
            let peer = change.pending.removeValue(forKey: batch)
        else { return }
        let name = name(of: peer)
        switch status {
        case 200?: change.status.appliedOn.append(name)
        case nil: change.status.unreachable.append(name)
        default: change.status.rejectedBy.append(name)
        }
        faultControl?.changes[number] = change
        finish(number)
    }

    /// Responds to the client once every peer has responded or failed.
    private func finish(_ number: UInt64) {
        guard var change = faultControl?.changes[number], change.pending.isEmpty else { return }
        faultControl?.changes[number] = nil
        if change.action.pauses(memberList.localID) {
            guard let done = injector?.apply(change.action) else {
                return responder.reject(change.handle, .tooManyFaults, change.plan.traits)
            }
            change.status.isNew = done.isNew
        }
        change.status.appliedOn.sort()
        change.status.unreachable.sort()
        change.status.rejectedBy.sort()
        if case .set(let id, let kind, let ttl) = change.action {
            let known = faultControl?.table.faults.first { $0.fault.id == id }
            let fault = known?.fault ?? Fault(id: id, kind: kind, expires: now + ttl)
            let hits = known?.hits ?? FaultHits()
            change.status.items = [FaultControl.item(fault, hits, memberList, at: now, wall: wall)]
        }
        responder.send(
            change.handle,
            responder.api.render(
                fault: change.plan, status: change.status, context: core.responseContext()))
    }

    /// Handles a fault command from a peer.
    func applyPeerOrder(_ request: Request, on handle: RequestHandle) {
        guard faultControl != nil else {
            return responder.rejectPeer(
                handle, .featureDisabled, "fault injection is not enabled on this node")
        }
        let order: FaultCommand
        do throws(ByteReaderError) {
            order = try FaultCommand(decoding: request.body)
        } catch { return responder.rejectPeer(handle, .badRequest, "the body is not a valid fault command") }
        guard order.cluster == memberList.cluster, order.to == memberList.localID,
            memberList.member(order.from) != nil
        else {
            return responder.rejectPeer(handle, .misdirectedHost, "the fault command is for another node")
        }
        guard injector?.apply(order.action) != nil else {
            return responder.rejectPeer(
                handle, .tooManyFaults, "the fault was rejected: too many faults are active")
        }
        transport.respond(to: handle, Response(status: 200))
    }
}

extension FaultCommand.Action {
    /// Whether the action pauses this node.
    fileprivate func pauses(_ own: NodeID) -> Bool {
        if case .set(_, .pause(own), _) = self { true } else { false }
    }
}

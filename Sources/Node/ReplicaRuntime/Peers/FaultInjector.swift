package import Messaging
import NodeServices
import NodeSettings
import Platform
package import Primitives
import Replication
import Transport

/// Applies the active faults to peer traffic, the disk and the event loop. It exists only if fault injection
/// is enabled.
package final class FaultInjector: EnvironmentAccess {
    package let environment: NodeEnvironment
    private let core: ReplicaCore
    private let peerChannel: any PeerChannel
    private let control: FaultControl
    /// Called to send or receive a delayed transfer once its injected delay is over.
    var onRelease: (FaultControl.DelayedTransfer) -> Void = { _ in }
    /// Stops the other event loops for this time.
    package var onPause: (Instant.TimeAmount) -> Void = { _ in }

    init(core: ReplicaCore, peerChannel: any PeerChannel, control: FaultControl) {
        environment = core.environment
        self.core = core
        self.peerChannel = peerChannel
        self.control = control
    }

    var deadline: Instant { control.deadline }

    /// Returns whether a batch of peer messages should be sent now. If not, an injected fault has delayed it,
    /// or dropped it without notifying the receiver or this node's Raft.
    func allowsSending(_ envelope: Envelope, transmit: (Envelope) -> Void) -> Bool {
        let bytes = envelope.messages.reduce(64) { $0 + $1.encodedSizeHint }
        let verdict = control.table.decide(from: memberList.localID, to: envelope.to, bytes: bytes, at: now)
        switch verdict {
        case .pass: return true
        case .drop(let isCut): core.node.dropBatch(envelope.batch, to: envelope.to, isPartitioned: isCut)
        case .deliver(let delay, let copies):
            // To inject a duplicate, send the same message batch again. The receiver recognises the duplicate
            // by its batch number.
            for _ in 0..<copies {
                if delay == .zero {
                    transmit(envelope)
                } else if !delayTransfer(.batch(envelope), bytes, for: delay) {
                    core.node.dropBatch(envelope.batch, to: envelope.to, isPartitioned: false)
                }
            }
        }
        return false
    }

    private func delayTransfer(
        _ transfer: FaultControl.DelayedTransfer, _ bytes: Int, for delay: Instant.TimeAmount
    ) -> Bool {
        if control.delayed.enqueue(transfer, bytes: bytes, until: now + delay) { return true }
        control.table.recordOverflow()
        return false
    }

    /// Whether a fault blocks traffic from a peer to this node.
    func isCut(from peer: NodeID) -> Bool { control.table.isBlocked(peer, memberList.localID, at: now) }

    /// Whether a received batch of peer messages must be dropped. It crossed an injected partition that its
    /// sender did not know of.
    func isLost(_ envelope: Envelope) -> Bool {
        guard isCut(from: envelope.from) else { return false }
        control.table.recordBlocked(envelope.from, memberList.localID, at: now)
        return true
    }

    /// Whether a snapshot request reaches its source. If it does not, the fetch eventually times out.
    func allowsFetch(_ source: NodeID, in fetch: UInt64) -> Bool {
        control.fetch = (fetch, source)
        if case .drop = control.table.decide(from: memberList.localID, to: source, bytes: 256, at: now) {
            return false
        }
        return true
    }

    /// Whether a transport report should be delivered to the node now.
    func allowsReceiving(_ event: PeerReport) -> Bool {
        switch event {

        case .responded(let peer, let batch, _, let body):
            guard isCut(from: peer) else { return true }
            if !body.isEmpty { control.table.recordBlocked(peer, memberList.localID, at: now) }
            core.node.dropBatch(batch, to: peer, isPartitioned: true)
            return false
        case .fetched(let id, let offset, let bytes, let isLast):
            guard let fetch = control.fetch, fetch.id == id else { return true }
            return allowsReceiving(id, offset, bytes, isLast: isLast, from: fetch.source)
        case .failed, .fetchFailed: return true
        }
    }

    /// Whether a snapshot chunk should be delivered now. After a lost chunk the rest is useless, so the fetch
    /// is cancelled and the node times out.
    func allowsReceiving(
        _ id: UInt64, _ offset: UInt64, _ bytes: [UInt8], isLast: Bool, from source: NodeID
    ) -> Bool {
        switch control.table.decide(from: source, to: memberList.localID, bytes: bytes.count, at: now) {
        case .pass: return true
        case .deliver(.zero, _): return true
        case .deliver(let delay, _):
            let part = FaultControl.DelayedTransfer.part(id: id, offset: offset, bytes: bytes, isLast: isLast)
            if delayTransfer(part, bytes.count, for: delay) { return false }
        case .drop: break
        }
        _ = peerChannel.post(.cancelFetch(id: id))
        return false
    }

    /// Expires faults and releases the delayed transfers that are due.
    func runTimers() {
        guard control.deadline <= now else { return }
        for fault in control.table.expire(at: now) {
            log(fault.id, fault.kind, "has expired")
        }
        updateDiskDelay()
        while let held = control.delayed.next(at: now) {
            onRelease(held)
        }
    }

    private func updateDiskDelay() {

        control.diskDelay.set(control.table.diskDelay(of: memberList.localID, at: now))
    }

    /// Applies an injected pause, during which no timer, message or client is handled.
    package func pauseIfRequested() {
        guard let duration = control.pause else { return }
        control.pause = nil
        onPause(duration)
        CurrentThread.sleep(for: duration)
    }

    /// Applies a fault command on this node. Returns whether a fault was added and the IDs of the healed
    /// faults, or nil if there are too many faults.
    package func apply(_ action: FaultCommand.Action) -> (isNew: Bool, healed: [String])? {
        defer { updateDiskDelay() }
        switch action {
        case .heal(let id):
            let healed = control.table.heal(id)
            for fault in healed { log(fault.id, fault.kind, "was healed") }
            return (false, healed.map(\.id))
        case .set(let id, let kind, let ttl):
            let replaced: Fault?
            do throws(FaultError) {
                replaced = try control.table.set(Fault(id: id, kind: kind, expires: now + ttl), at: now)
            } catch { return nil }
            log(id, kind, "is active for \(ttl.milliseconds) ms")
            if case .pause(memberList.localID) = kind { control.pause = ttl }
            return (replaced == nil, [])
        }
    }

    private func log(_ id: String, _ kind: Fault.Kind, _ change: String) {
        report(.warning("fault \(id) (\(memberList.describe(kind))) \(change)"))
    }
}

package import API
package import Clocks
package import Messaging
package import NodeSettings
import Platform
package import Primitives

/// A copy of what gossip and the clock probes know about the peers.
package struct GossipState: Sendable {
    package let membership: Membership
    package let probes: ClockProbes
    let counters: DatagramTransport.Counters

    /// Returns this node's gossip view of its peers.
    package func status(_ memberList: MemberList, at now: Instant) -> GossipStatus {
        var rejected: [(reason: String, count: UInt64)] = []
        for (reason, count) in counters.rejected { rejected.append((reason.rawValue, count)) }
        return GossipStatus(
            view: membership.view(at: now), counters: membership.counters,
            names: Dictionary(uniqueKeysWithValues: memberList.members.map { ($0.id, $0.name) }),
            datagrams: .init(
                sent: counters.sent, unsent: counters.unsent,
                received: counters.received,
                rejected: rejected.sorted { $0.reason < $1.reason }),
            at: now, options: membership.options)
    }

    /// Adds the estimated offsets of the peers' clocks.
    package func addOffsets(to status: inout ClockStatus, _ memberList: MemberList) {
        let (now, clock) = (Clock.now(), Clock.wallMicroseconds())
        status.rows = [memberList.row(of: memberList.localID, probes.row(at: now, clock: clock), age: .zero)]
        for (node, reported) in probes.rows.sorted(by: { $0.key < $1.key }) {
            status.rows.append(memberList.row(of: node, reported.entries, age: now - reported.heard))
        }
        status.agreement = probes.agreement(at: now, clock: clock)
    }
}

extension DatagramTransport {
    package var state: GossipState { GossipState(membership: membership, probes: probes, counters: counters) }
}

extension MemberList {
    fileprivate func row(of node: NodeID, _ entries: [ClockProbes.Entry], age: Instant.TimeAmount)
        -> ClockStatus.Row
    {
        var row = ClockStatus.Row(name: name(of: node), offsets: [], age: age)
        for entry in entries { row.offsets.append((name(of: entry.node), entry.estimate, entry.error)) }
        return row
    }
}

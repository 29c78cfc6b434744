package import Primitives
package import Store

/// A member of the replica's Raft group.
package struct ConsulMember: Sendable {
    let name: String, host: String, port: UInt16
    package var isLeader = false, isVoter = true
    package var isLocal: Bool = false
    package var isAlive: Bool = true
    /// The IP address of `host`, if that is a name.
    package var resolvedAddress: String?

    package init(name: String, host: String, port: UInt16) {
        (self.name, self.host, self.port) = (name, host, port)
    }

    var authority: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }
}

/// What the Consul API needs from the node. All callbacks run on the event loop.
package protocol ConsulBackend: AnyObject {
    var keyspace: Keyspace { get }
    var now: Instant { get }
    var members: [ConsulMember] { get }
    /// All nodes of the cluster, including those without this replica.
    var clusterNodes: [ConsulMember] { get }
    var formerNodeNames: FormerNodeNames { get }
    /// Whether a leader is known, and the milliseconds since the replica was last known to be up to date.
    var leaderContact: (isKnown: Bool, age: Int64) { get }

    /// Returns a key's current version. It is cheaper than a copy of ``keyspace``.
    func row(_ key: [UInt8]) -> Row?
    func propose(
        _ action: any Action, by caller: ResolvedPrincipal?,
        then: @escaping (Result<Outcome, ConsulError>) -> Void)
    /// Waits until the replica has applied everything that was committed before the call.
    func readIndex(then: @escaping (ConsulError?) -> Void)
    /// Returns whether an address belongs to a container on this node's machine.
    func isContainer(_ address: String) -> Bool
    /// Returns the last known host name of an address, and whether a lookup may soon change it.
    func hostName(of address: String) -> (name: String?, isPending: Bool)
    /// Logs a client's probable mistake, unless one was logged recently.
    func warn(_ text: String)
}

package import Primitives

/// Why the replica behind a port can't serve a call.
package enum Obstacle {
    case permanent(Refusal)
    /// The call waits, and gets the refusal when its time is up.
    case temporary(Refusal)
}

/// The differences between frontends that their clients depend on.
package struct FrontendTraits: Sendable {
    /// Whether the frontend has applied the ``TransportPolicy`` before it parsed the request.
    package var screensConnections: Bool = false
    /// Whether a call without credentials is refused without asking the leader. Browsers send credentials
    /// only after such a challenge.
    package var challengesAtOnce: Bool = false
    /// How long a call that is about to be denied waits for the latest users and permissions.
    package var refreshTimeout: Instant.TimeAmount = .seconds(5)

    package init() {}
}

/// A way into the node: the native port, an etcd or Consul port, or the relay.
package protocol Frontend: AnyObject {
    associatedtype Call: CallDescription

    var traits: FrontendTraits { get }
    func obstacle(to call: Call) -> Obstacle?
    /// Whether the client still waits for a response.
    func isOpen(_ call: Call) -> Bool
    /// Counts the call's connection in an account, or in none if the number is 0. Returns whether a
    /// ``ConnectionMeter`` has already counted the request's bytes there.
    @discardableResult func assignConnection(of call: Call, to account: Int) -> Bool
    func serve(_ call: Call)
    func refuse(_ call: Call, _ refusal: Refusal)
}

/// Whether a client sends a namespace's requests straight to the replicas that relayed responses name.
public enum RoutingMode: String, Sendable {
    /// Uses the replicas that are among the endpoints. A client without credentials also uses the others, if
    /// it reaches a node at the URL that the node advertises, and so not through a proxy.
    case auto
    /// Uses all replicas, and sends them the client's credentials.
    case advertised
    /// Uses one endpoint until it fails.
    case off
}

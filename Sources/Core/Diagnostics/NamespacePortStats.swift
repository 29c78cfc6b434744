/// Reports an etcd, Consul or DNS port that can't serve its namespace.
package struct NamespacePortStats: DiagnosticCheck {
    package enum Problem: String, Sendable {
        case missing = "does not exist"
        case sharded = "has several shards"
        case unplaced = "has no replica on any node that has such a port and is reachable"
        case pinned = "is pinned, and none of its reachable nodes has such a port"
        /// Without `--dns-publish`, placement can't know which namespaces a DNS port serves.
        case unpublished = "has no replica on this node, and is not in --dns-publish"
    }

    private let api: String, namespace: String, problem: Problem

    package init(api: String, namespace: String, problem: Problem) {
        (self.api, self.namespace, self.problem) = (api, namespace, problem)
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        let next: String =
            switch problem {
            case .missing: "parley ns create \(namespace)  # or remove it from the node's options"
            case .sharded: "parley ns list  # name a namespace of one shard in the node's options"
            case .pinned: "parley ns set \(namespace) --replicas 3  # any number unpins it"
            case .unplaced:
                "parley placement  # look for a move, a pause, a drain or low memory; "
                    + "or give the port to the nodes with a replica"
            case .unpublished:
                "parley ns show \(namespace)  # query those nodes; or list all public services in "
                    + "--dns-publish, including \(namespace)/*"
            }
        return [
            Finding(
                .portUnavailable, .warning,
                "The namespace \(namespace) of the \(api) port of \(reporter.node) \(problem.rawValue).",
                on: [reporter.node], [Evidence("namespace", namespace), Evidence("api", api)],
                effect: "Requests for the namespace fail on this port.", next: next)
        ]
    }
}

/// Reports an etcd port whose namespace no node can serve.
package struct EtcdPortStats: DiagnosticCheck {
    private let url: String, namespace: String, problem: String

    package init(url: String, namespace: String, problem: String) {
        (self.url, self.namespace, self.problem) = (url, namespace, problem)
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        [
            Finding(
                .etcdPortUnavailable, .warning,
                "The namespace \(namespace) of the etcd port \(url) \(problem).",
                on: [reporter.node], [Evidence("namespace", namespace), Evidence("url", url)],
                effect: "The port serves no etcd clients.",
                next: "parley ns create \(namespace)  # with one shard; or change --listen-etcd")
        ]
    }
}

package import Primitives

/// Reports a service whose instances are all critical.
package struct ServiceStats: DiagnosticCheck {
    private let name: String, instances: Int, critical: Int

    package init(name: String, instances: Int, critical: Int) {
        (self.name, self.instances, self.critical) = (name, instances, critical)
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        guard critical == instances else { return [] }
        return [
            Finding(
                .serviceDown, .warning, "Every instance of the service \(name) is critical.",
                [Evidence("service", name), Evidence("instances", instances)],
                effect: "Clients that look for a healthy instance find none.",
                next: "curl '\(reporter.url)/services/\(name)?pretty'  # see each check's output")
        ]
    }
}

/// Reports a leader that can't run its probing checks as registered.
package struct HealthCheckStats: DiagnosticCheck {
    private let isBlocked: Bool, delay: Instant.TimeAmount
    /// Nil for the default namespace.
    package var namespace: String?

    /// `delay` is how long the oldest due probe has waited.
    package init(isBlocked: Bool, delay: Instant.TimeAmount) {
        (self.isBlocked, self.delay) = (isBlocked, delay)
    }

    package func findings(by reporter: ReportingNode) -> [Finding] {
        let list = "curl '\(reporter.url)\(namespace.map { "/ns/\($0)" } ?? "")/services?pretty'"
        let scope = namespace.map { " of the namespace \($0)" } ?? ""
        let blocked = Finding(
            .checksBlocked, .warning,
            "A health check\(scope) has a target outside the --check-networks of \(reporter.node).",
            on: [reporter.node],
            effect: "The check keeps its last status, which may be wrong.",
            next: "\(list)  # correct the target, or give all nodes the same --check-networks")
        let late = Finding(
            .checksLate, .warning,
            "Health checks\(scope) on \(reporter.node) are \(formatDuration(delay)) late.",
            on: [reporter.node], [Evidence("delay_ms", delay)],
            effect: "Failures and recoveries of instances are noticed late.",
            next: "\(list)  # remove instances that hang, or lower timeout_ms")
        return (isBlocked ? [blocked] : []) + (delay >= .seconds(5) ? [late] : [])
    }
}

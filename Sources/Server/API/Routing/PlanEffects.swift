// Classifies parsed requests (``Plan``) for the checks that all routes share. The switches deliberately have
// no default case, so that the compiler forces each new kind of request to be classified.

extension Plan {
    /// Whether executing the request changes anything, regardless of its HTTP method.
    package var hasSideEffects: Bool {
        switch self {
        case .response, .read, .messageRecord, .transitions, .audit: false
        case .write(let plan): if case .pastState = plan.sending { false } else { true }
        case .importLines, .transfer, .message, .messages, .broadcast, .secret, .restore, .deferred: true
        case .local(let plan): plan.view.hasSideEffects
        case .join(let plan): !plan.isRead
        case .fault(let plan): plan.action != .list
        case .events(let plan):
            switch plan.action {
            case .publish: true
            case .list, .follow, .show: false
            }
        }
    }

    /// Whether the request only reports on the node and its peers, and neither changes nor reveals client
    /// data.
    package var isNodeStatus: Bool {
        switch self {
        case .response: true
        case .local(let plan): plan.view.isNodeStatus
        case .join(let plan): plan.isRead
        case .fault(let plan): plan.action == .list
        case .read, .messageRecord, .transitions, .audit, .write, .importLines, .transfer, .message,
            .messages, .broadcast, .secret, .restore, .deferred, .events:
            false
        }
    }
}

extension LocalPlan.View {
    fileprivate var hasSideEffects: Bool {
        switch self {
        case .state, .gossip, .detector, .doctor, .cluster, .members, .member, .leader, .raft, .raftLog,
            .transitions, .probe, .health, .metrics, .metricsHistory, .clock(.read),
            .clock(.now), .clusterMetrics,
            .clock(.skew), .stopCheck, .namespaces, .top, .backup(.list), .backup(.fetch(.some, _)):
            false
        // Reading an inbox has a side effect even if it acknowledges nothing: it increments the messages'
        // delivery counts.
        case .inbox, .acknowledge, .clock(.tick), .clock(.observe): true
        // These requests have side effects: they write a checkpoint, or make every node hash its state.
        case .backup(.create), .backup(.fetch(.none, _)), .verify: true
        }
    }

    fileprivate var isNodeStatus: Bool {
        switch self {
        case .state, .gossip, .detector, .doctor, .verify, .cluster, .members, .member, .leader, .raft,
            .transitions, .probe, .health, .metrics, .metricsHistory, .clock(.read), .clock(.now),
            .clock(.skew), .clusterMetrics:
            true
        case .raftLog, .backup, .inbox, .acknowledge,
            .clock(.tick), .clock(.observe), .stopCheck, .namespaces, .top:
            false
        }
    }
}

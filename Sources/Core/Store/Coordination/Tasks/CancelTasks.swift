package import Primitives

/// Cancels the matching ones among a bounded number of tasks.
package struct CancelTasks: TaskAction {
    package static let code: ActionCode = ActionCode(8, 28)
    package static let minLevel: FormatLevel = .taskFailures
    /// The number of tasks that one command examines.
    static let pageSize: Int = 1_000

    package var kind: String?
    package var taskState: TaskState?
    package var cursor: TaskCursor?

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&kind)
        try f.hidden(&taskState)
        try f.hidden(&cursor)
    }

    package var permission: RequiredPermission {
        kind.map { RequiredPermission(.write, .tasks, $0) } ?? RequiredPermission(.write, .tasks)
    }

    package func apply(in state: inout Keyspace, for request: RequestID) throws(Rejection) -> TaskOutcome {
        var next: TaskCursor = cursor ?? TaskCursor(after: 0, before: state.coordination.nextNumber())
        let page: [TaskID] = state.tasks(after: TaskID(next.after), limit: Self.pageSize).tasks.map(\.id)
            .filter { $0.number < next.before }
        var count: Int = 0
        // The newest go first, because a task would fail with its cancelled dependency.
        for id in page.reversed() where state.coordination.task(id).map(matches) == true {
            _ = try CancelTask(id).apply(in: &state, for: request)
            count += 1
        }
        next.after = page.last?.number ?? next.after
        return .cancelledMany(count: count, next: page.count < Self.pageSize ? nil : next)
    }

    private func matches(_ task: TaskRecord) -> Bool {
        !task.state.isFinal && task.state == taskState ?? task.state
            && kind?.utf8.elementsEqual(task.kind.utf8) ?? true
    }
}

package import Primitives

/// Cancels the matching ones among a bounded number of tasks.
package struct CancelTasks: TaskAction {
    package static let code: ActionCode = ActionCode(8, 28)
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

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> TaskOutcome {
        var next: TaskCursor = cursor ?? TaskCursor(after: 0, before: state.coordination.nextNumber())
        let page: [TaskID] = state.tasks(after: TaskID(next.after), limit: Self.pageSize).tasks.map(\.id)
            .filter { $0.number < next.before }
        var count: Int = 0
        let dependents: CancelledDependents? =
            taskState ?? .waiting == .waiting ? CancelledDependents(kind: kind, before: next.before) : nil
        let time: WallTime = state.lastTime
        for id in page.reversed() {
            guard var task = state.coordination.task(id) else { continue }
            if matches(task) {
                state.coordination.finish(&task, .cancelled, .cancelled, cancelling: dependents, at: time)
                count += 1
            } else if dependents?.hasCancelled(task) == true {
                count += 1
            }
        }
        next.after = page.last?.number ?? next.after
        return .cancelledMany(count: count, next: page.count < Self.pageSize ? nil : next)
    }

    private func matches(_ task: TaskRecord) -> Bool {
        !task.state.isFinal && task.state == taskState ?? task.state
            && kind?.utf8.elementsEqual(task.kind.utf8) ?? true
    }
}

/// The waiting tasks that a bulk cancellation selects. They are cancelled with their dependency, because they
/// would otherwise fail before their page is reached.
struct CancelledDependents: FieldCodable, Equatable {
    var kind: String?
    /// The store's sequence number when the bulk cancellation began.
    var before: UInt64 = 0

    mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&kind)
        try f.hidden(&before)
    }

    func contains(_ task: TaskRecord) -> Bool {
        task.id.number < before && kind?.utf8.elementsEqual(task.kind.utf8) ?? true
    }

    fileprivate func hasCancelled(_ task: TaskRecord) -> Bool {
        task.state == .cancelled && task.retryableEntry > before && !task.after.isEmpty && contains(task)
    }
}

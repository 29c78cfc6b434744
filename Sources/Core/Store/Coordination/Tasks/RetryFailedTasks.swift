package import Primitives

/// Retries a bounded number of failed tasks, in the order in which they failed. A task therefore follows
/// the dependency that made it fail.
package struct RetryFailedTasks: TaskAction {
    package static let code: ActionCode = ActionCode(8, 24)
    package static let consumesSpace: Bool = true
    /// The number of tasks that one command examines.
    static let pageSize: Int = 1_000
    private static let maxDepth: Int = 16

    package var kind: String?
    /// The earliest time of failure, in milliseconds since 1970.
    package var since: Int64 = 0
    package var cursor: TaskCursor?

    package init() {}

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f.hidden(&kind)
        try f.hidden(&since)
        try f.hidden(&cursor)
    }

    package var permission: RequiredPermission {
        kind.map { RequiredPermission(.write, .tasks, $0) } ?? RequiredPermission(.write, .tasks)
    }

    package func apply(in state: inout Keyspace, for request: RequestID) throws(Rejection) -> TaskOutcome {
        var next: TaskCursor = cursor ?? TaskCursor(after: 0, before: state.coordination.nextNumber())
        let page: [TaskRecord] = Self.page(at: next, in: state.coordination)
        var count: Int = 0
        var skipped: Int = 0
        for task in page {
            // A second dependency may have failed after the task did, and then goes first.
            var stack: [TaskID] = isSelected(task.id, before: next.before, in: state) ? [task.id] : []
            while let id = stack.last {
                guard count < Self.pageSize else {
                    return .requeuedMany(count: count, skipped: skipped, next: next)
                }
                do throws(Rejection) {
                    _ = try RetryTask(id).apply(in: &state, for: request)
                    stack.removeLast()
                    count += 1
                } catch .coordination(.task(.unmetDependency(_, let dependency, _))) {
                    guard stack.count < Self.maxDepth, isSelected(dependency, before: next.before, in: state)
                    else {
                        skipped += 1
                        break
                    }
                    stack.append(dependency)
                } catch .coordination(.task(.superseded)) {
                    skipped += 1
                    break
                } catch {
                    // A limit is reached. The next page reports it, if this one has changed something.
                    if count == 0 { throw error }
                    return .requeuedMany(count: count, skipped: skipped, next: next)
                }
            }
            next.after = task.retryableEntry
        }
        return .requeuedMany(count: count, skipped: skipped, next: page.count < Self.pageSize ? nil : next)
    }

    private func isSelected(_ id: TaskID, before end: UInt64, in state: Keyspace) -> Bool {
        guard let task = state.coordination.task(id), task.retryableEntry < end else { return false }
        return task.state == .failed && task.finishedAt?.milliseconds ?? 0 >= since
            && kind?.utf8.elementsEqual(task.kind.utf8) ?? true
    }

    private static func page(at cursor: TaskCursor, in rows: Coordination) -> [TaskRecord] {
        var tasks: [TaskRecord] = []
        rows.forEach(RowKey(.retryableTask), after: RowKey(.retryableTask, cursor.after)) { key, value in
            let entry: FinishedTask = Coordination.decode(value)
            guard key.lastNumber < cursor.before, let task = rows.task(TaskID(entry.task)) else {
                return false
            }
            tasks.append(task)
            return tasks.count < pageSize
        }
        return tasks
    }
}

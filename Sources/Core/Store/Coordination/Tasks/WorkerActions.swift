// The actions on workers.

package import Primitives

/// Registers a worker, or renews its lease and updates its settings.
package struct RegisterWorker: TaskAction {
    package static let code = ActionCode(8, 9)
    package var name = "", capacity = 1
    /// The time to live of the worker's lease, in milliseconds.
    package var timeToLive: Int64 = 0
    /// The worker's labels, sorted and unique.
    package var labels: [String] = []
    package init() {}
    package init(worker name: String, timeToLive: Int64, capacity: Int, labels: [String]) {
        (self.name, self.timeToLive, self.capacity, self.labels) = (name, timeToLive, capacity, labels)
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("worker", &name, .name.required)
        try f("ttl", &timeToLive, .duration(1...Limits.queueMilliseconds).required)
        try f("capacity", &capacity, .number(1...Int64(Limits.workerCapacity)))
        try f.sortedNames("labels", &labels, maxCount: Limits.taskLabels)
    }

    package var permission: RequiredPermission { RequiredPermission(.acquire, .workers, name) }
    package func usesReserve(in state: Keyspace) -> Bool { state.worker(name) == nil }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> TaskOutcome {
        let row = RowKey(.worker, name)
        if let known = state.worker(name), known.isPassive != (capacity == Worker.passiveCapacity) {
            guard known.isPassive else { return .registered(known, isNew: false) }
            _ = try RemoveWorker(worker: name).apply(in: &state, for: .none)
        }
        if var worker = state.worker(name), state.renewLease(worker.lease, timeToLive: timeToLive) != nil {
            if (worker.capacity, worker.labels) != (capacity, labels) {
                (worker.capacity, worker.labels) = (capacity, labels)
                state.coordination.set(row, worker)
                state.coordination.notifications.append(.changed(row))
            }
            return .registered(worker, isNew: false)
        }
        guard state.hasCapacity else { throw .coordination(.full) }
        guard state.coordination.count(RowKey(.worker)) < Limits.workers else {
            throw .task(.tooManyWorkers(Limits.workers))
        }
        let lease = state.grantLease(LeaseSettings(timeToLive: timeToLive, name: name), isPrivate: true)
        state.coordination.attachHold(row, under: lease.id)
        let worker = Worker(
            name: name, lease: lease.id, capacity: capacity, labels: labels, registeredAt: state.lastTime)
        state.coordination.set(row, worker)
        state.coordination.notifications.append(.changed(row))
        return .registered(worker, isNew: true)
    }
}

/// Lists a worker without any effect on claims, so that processes can share its name. An ordinary
/// registration takes precedence.
package struct RegisterPassiveWorker: TaskAction {
    package static let code: ActionCode = ActionCode(8, 27)
    package var name: String = ""
    package var timeToLive: Int64 = 0

    package init() {}
    package init(worker name: String, timeToLive: Int64) {
        self.name = name
        self.timeToLive = timeToLive
    }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("worker", &name, .name.required)
        try f("ttl", &timeToLive, .duration(1...Limits.queueMilliseconds).required)
    }

    package var permission: RequiredPermission { RequiredPermission(.acquire, .workers, name) }
    package func usesReserve(in state: Keyspace) -> Bool { state.worker(name) == nil }

    package func apply(in state: inout Keyspace, for request: RequestID) throws(Rejection) -> TaskOutcome {
        try RegisterWorker(worker: name, timeToLive: timeToLive, capacity: Worker.passiveCapacity, labels: [])
            .apply(in: &state, for: request)
    }
}

/// Removes a worker and ends its claims.
package struct RemoveWorker: TaskAction {
    package static let code = ActionCode(8, 10)
    package var name = ""
    package init() {}
    package init(worker name: String) { self.name = name }

    package mutating func fields<F: FieldVisitor>(_ f: inout F) throws(F.Failure) {
        try f("worker", &name, .name.required)
    }

    package var permission: RequiredPermission { RequiredPermission(.acquire, .workers, name) }

    package func apply(in state: inout Keyspace, for _: RequestID) throws(Rejection) -> TaskOutcome {
        guard let worker = state.worker(name) else { throw .task(.workerNotFound(name)) }
        let time = state.lastTime
        let claims = state.coordination.endWorker(name, at: time)
        state.coordination.detachHold(RowKey(.worker, name), of: worker.lease)
        state.endIfUnused(worker.lease)
        return .removed(name, claims: claims)
    }
}

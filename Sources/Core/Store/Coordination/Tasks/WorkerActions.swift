// The actions on workers.

package import Primitives

/// Registers a worker, or renews its lease and updates its settings.
package struct RegisterWorker: TaskAction {
    package static let code = ActionCode(8, 9)
    package var name = "", capacity = 1
    /// In milliseconds.
    package var timeToLive: Int64 = 0
    /// Sorted and unique.
    package var labels: [String] = []
    package init() {}
    package init(worker name: String, timeToLive: Int64, capacity: Int, labels: [String]) {
        (self.name, self.timeToLive, self.capacity, self.labels) = (name, timeToLive, capacity, labels)
    }

    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f("worker", &name, .name.needed)
        try f("ttl", &timeToLive, .span(1...Limits.queueMilliseconds).needed)
        try f("capacity", &capacity, .number(1...Int64(Limits.workerCapacity)))
        try f.sortedNames("labels", &labels, maxCount: Limits.taskLabels)
    }

    package var permission: Need { Need(.acquire, .workers, name) }
    package func usesReserve(in state: Keyspace) -> Bool { state.worker(name) == nil }

    package func carryOut(in state: inout Keyspace, for _: RequestID) throws(Refusal) -> TaskOutcome {
        let row = RowKey(.worker, name)
        if var worker = state.worker(name), state.renewLease(worker.lease, timeToLive: timeToLive) != nil {
            if (worker.capacity, worker.labels) != (capacity, labels) {
                (worker.capacity, worker.labels) = (capacity, labels)
                state.coordination.set(row, worker)
                state.coordination.news.append(.changed(row))
            }
            return .registered(worker, isNew: false)
        }
        guard state.hasRoom else { throw .coordination(.full) }
        guard state.coordination.count(RowKey(.worker)) < Limits.workers else {
            throw .task(.tooManyWorkers(Limits.workers))
        }
        let lease = state.grantLease(LeaseTerms(timeToLive: timeToLive, name: name), isPrivate: true)
        state.coordination.hold(row, under: lease.id)
        let worker = Worker(
            name: name, lease: lease.id, capacity: capacity, labels: labels, registeredAt: state.lastTime)
        state.coordination.set(row, worker)
        state.coordination.news.append(.changed(row))
        return .registered(worker, isNew: true)
    }
}

/// Removes a worker and ends its claims.
package struct RemoveWorker: TaskAction {
    package static let code = ActionCode(8, 10)
    package var name = ""
    package init() {}
    package init(worker name: String) { self.name = name }

    package mutating func fields<F: Fields>(_ f: inout F) throws(F.Failure) {
        try f("worker", &name, .name.needed)
    }

    package var permission: Need { Need(.acquire, .workers, name) }

    package func carryOut(in state: inout Keyspace, for _: RequestID) throws(Refusal) -> TaskOutcome {
        guard let worker = state.worker(name) else { throw .task(.workerNotFound(name)) }
        let time = state.lastTime
        let claims = state.coordination.endWorker(name, at: time)
        state.coordination.letGo(RowKey(.worker, name), of: worker.lease)
        state.endIfUnused(worker.lease)
        return .removed(name, claims: claims)
    }
}

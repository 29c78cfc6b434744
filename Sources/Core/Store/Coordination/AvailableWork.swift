extension Keyspace {
    /// Returns false if no worker could claim a task or job part of the kind that this row key identifies.
    /// This avoids a separate check for each of thousands of idle workers.
    public func mayHaveWork(at row: RowKey) -> Bool {
        switch row.kind {
        case .taskLane:
            var isFound = false
            coordination.forEach(row) { _, value in
                let lane: TaskLane = Coordination.decode(value)
                isFound = coordination.first(.readyTasks(lane.number)) != nil
                return !isFound
            }
            return isFound
        // Check with an empty worker name, which no real worker has, so that the overdue parts of all workers
        // count as claimable.
        case .returnedPart: return hasPart(of: JobID(row.lastNumber), for: "")
        default: return true
        }
    }
}

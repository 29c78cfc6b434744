extension Keyspace {
    /// Returns false if no worker at all could claim the tasks or job parts that `row` identifies. This one
    /// check saves a separate check for each of thousands of idle workers.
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
        // A worker cannot take over its own overdue part. Use the empty worker name, which no real worker
        // has, so that every overdue part counts.
        case .returnedPart: return hasPart(of: JobID(row.lastNumber), for: "")
        case .worker: return mayHaveWork(at: RowKey(.taskLane))
        default: return true
        }
    }
}

extension Keyspace {
    /// Returns false if no claim that waits on this row can succeed for any worker. This avoids a separate
    /// check for each of thousands of idle workers.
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
        // No worker has the empty name, so every straggler counts.
        case .returnedPart: return hasPart(of: JobID(row.lastNumber), for: "")
        default: return true
        }
    }
}

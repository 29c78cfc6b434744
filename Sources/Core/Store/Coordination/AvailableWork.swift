extension Keyspace {
    /// False if no claim that waits at this row can succeed, whatever its worker. Saves asking for each of
    /// thousands of idle workers.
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

// The workload for cron schedules. A run lasts about a minute, so a schedule fires only once or twice, plus
// whenever a wall clock jumps forward.

import Store

extension CoordinationClient {
    /// The schedule names, each with its interval in minutes.
    static let schedules = ["every-minute": 1, "every-two": 2]

    /// Returns a random schedule command.
    mutating func schedule() -> any TaskAction {
        let name = random.happens(700_000) ? "every-minute" : "every-two"
        guard let minutes = Self.schedules[name], let times = try? Cron("*/\(minutes) * * * *"),
            !random.happens(100_000)
        else { return DeleteSchedule(name) }
        // Only workers that accept any kind of task can claim this task, so it may still be pending when the
        // schedule next fires.
        var task = NewTask(kind: "scheduled", payload: Array(name.utf8))
        task.timeout = span()
        return PutSchedule(name, SchedulePlan(times, task, skipsOverlap: random.coinFlip()))
    }
}

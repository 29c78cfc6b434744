// What a client does with schedules. A run takes a minute or a little more: so they are due once or twice,
// and whenever a clock is set forward.

import Store

extension CoordinationClient {
    /// The schedules that there may be, and every how many minutes each is due.
    static let schedules = ["every-minute": 1, "every-two": 2]

    /// Something that is done with schedules.
    mutating func schedule() -> any TaskAction {
        let name = random.chance(700_000) ? "every-minute" : "every-two"
        guard let minutes = Self.schedules[name], let times = try? Cron("*/\(minutes) * * * *"),
            !random.chance(100_000)
        else { return DeleteSchedule(name) }
        // Of a kind that only those claim who take any: so it may still be there when the next one is due.
        var task = NewTask(kind: "scheduled", payload: Array(name.utf8))
        task.timeout = span()
        return PutSchedule(name, SchedulePlan(times, task, skipsOverlap: random.coin()))
    }
}

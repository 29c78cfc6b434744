// Schedule routes.

import HTTP
import JSON
import Primitives
import Store

extension RouteEntry {
    static let schedules: [RouteEntry] = [
        list(
            "listSchedules", "/schedules", .read(.schedules), named: \.schedule.name,
            write: { $0.schedule.write(isAuthorized: $0.isAuthorized, to: &$1) }
        ) {
            keyspace, after, limit in
            keyspace.schedules(after: after, limit: limit).map {
                (schedule: $0, isAuthorized: keyspace.isAuthorized($0))
            }
        },
        write("putSchedule", .put, "/schedules/{schedule}", .of(PutSchedule.self), Parameter.fenced) {
            api, request throws(Problem) in
            let name: String = try api.resourceName("schedule", request)
            try api.expectJSON(request.http)
            return try api.task(
                PutSchedule(name, try SchedulePlan(json: request.http.body, api: api)), request)
        }
        .readingBody()
        .errors(.badJSON, .invalid, .neverFires),
        read("getSchedule", "/schedules/{schedule}", .read(.schedules)) { api, request throws(Problem) in
            let name: String = try api.resourceName("schedule", request)
            return .lookup { keyspace, _ in
                guard let schedule = keyspace.schedule(name) else {
                    return .rejected(.task(.scheduleNotFound(name)))
                }
                return .json { schedule.write(isAuthorized: keyspace.isAuthorized(schedule), to: &$0) }
            }
        }
        .errors(.scheduleNotFound),
        write("deleteSchedule", .delete, "/schedules/{schedule}", .of(DeleteSchedule.self), Parameter.fenced)
        { api, request throws(Problem) in
            try api.task(DeleteSchedule(try api.resourceName("schedule", request)), request)
        }
        .errors(.scheduleNotFound),
        write(
            "pauseSchedule", .post, "/schedules/{schedule}/pause", .of(PauseSchedule.self), Parameter.fenced
        ) { api, request throws(Problem) in
            try api.task(PauseSchedule(try api.resourceName("schedule", request), isPaused: true), request)
        }
        .errors(.scheduleNotFound),
        write(
            "resumeSchedule", .post, "/schedules/{schedule}/resume", .of(PauseSchedule.self), Parameter.fenced
        ) { api, request throws(Problem) in
            try api.task(PauseSchedule(try api.resourceName("schedule", request), isPaused: false), request)
        }
        .errors(.scheduleNotFound),
        write(
            "triggerSchedule", .post, "/schedules/{schedule}/trigger", .of(TriggerSchedule.self),
            Parameter.fenced
        ) { api, request throws(Problem) in
            try api.task(TriggerSchedule(try api.resourceName("schedule", request)), request)
        }
        .errors(.scheduleNotFound),
    ]
    .scope(.namespace)
    .sharded(.never(resources: "schedules"))
    .setting(
        .schedule, at: "/schedules/{schedule}", nameField: "schedule",
        statusFields: ["next", "last", "skipped", "owner", "unauthorized", "paused"])
}

extension HTTPAPI {
    /// Returns a zone's rules from this node's tzdata; nil for UTC, which needs none.
    fileprivate func timeZone(named name: String) throws(Problem) -> TimeZoneRules? {
        if name == "UTC" { return nil }
        let (zone, source) = (readable(name.utf8), "the tzdata of node \(settings.nodeName)")
        guard let file = settings.timeZoneFile(name) else {
            throw .invalid(
                "time_zone",
                "'\(zone)' is not in \(source): use a name such as Europe/Berlin, or install tzdata")
        }
        guard let rules = TZif.rules(named: name, from: file) else {
            throw .invalid("time_zone", "'\(zone)' has a damaged or unsupported file in \(source)")
        }
        return rules
    }

    static func problem(_ error: Cron.CronParseError) -> Problem {
        switch error {
        case .fieldCount(let count):
            .invalid(
                "cron",
                "must have five fields (minute, hour, day of month, month and day of week), not \(count)")
        case .field(let field, let reason): .invalid("cron", "has an invalid \(field.rawValue): \(reason)")
        case .unknownShorthand(let word):
            .invalid(
                "cron",
                "'\(readable(word.utf8))' is not one of @hourly, @daily, @midnight, @weekly, @monthly, "
                    + "@yearly and @annually")
        case .neverFires:
            Problem(.neverFires, "the cron expression never fires: there is no such day in any year")
        }
    }
}

extension SchedulePlan {
    private static let names = ["cron", "task", "overlap", "time_zone"]

    /// Parses `{"cron":…,"task":{…},"overlap":…,"time_zone":…}`.
    fileprivate init(json: [UInt8], api: HTTPAPI) throws(Problem) {
        var (text, skips): (String?, Bool) = (nil, false)
        var zoneName = "UTC"
        var task = TaskReader(.scheduled)
        do {
            var reader = try JSONReader(json)
            try reader.beginObject()
            while let name = try reader.nextField() {
                switch name {
                case "cron": text = try reader.string()
                case "time_zone": zoneName = try reader.string()
                case "task": try task.readObject(&reader)
                case "overlap":
                    let choice = try reader.string()
                    guard ["skip", "allow"].contains(choice) else {
                        throw Problem.invalid("overlap", "must be skip or allow")
                    }
                    skips = choice == "skip"
                default: throw Problem.unknownMember(name, among: Self.names)
                }
            }
            try reader.finish()
        } catch { throw Problem(reading: error, in: json) }
        guard let text else { throw Problem.invalid("cron", "is missing") }
        guard text.utf8.count <= Store.Limits.cronBytes else {
            throw Problem.invalid("cron", "must be at most \(Store.Limits.cronBytes) bytes")
        }
        let times: Cron
        do throws(Cron.CronParseError) { times = try Cron(text) } catch { throw HTTPAPI.problem(error) }
        self.init(times, try task.finish(), skipsOverlap: skips)
        zone = try api.timeZone(named: zoneName)
    }
}

extension Schedule {
    func write(isAuthorized: Bool = true, to json: inout JSONWriter) {
        let task = plan.task
        json.field("schedule", name)
        json.field("cron", plan.times.text)
        if let zone = plan.zone { json.field("time_zone", zone.name) }
        json.field("next", next.rfc3339)
        json.field("overlap", plan.skipsOverlap ? "skip" : "allow")
        if let last {
            json.name("last")
            json.beginObject()
            json.field("task", last.task.description)
            json.field("at", last.time.rfc3339)
            json.endObject()
        }
        json.field("skipped", skipped)
        if let owner { json.field("owner", owner) }
        if !isAuthorized { json.field("unauthorized", true) }
        if isPaused { json.field("paused", true) }
        json.name("task")
        json.beginObject()
        json.field("kind", task.kind)
        json.name("payload")
        json.raw(task.payload)
        if !task.labels.isEmpty { json.field("labels", task.labels) }
        if task.priority > 0 { json.field("priority", UInt64(task.priority)) }
        if case .after(let delay) = task.start, delay > 0 { json.field("delay_ms", delay) }
        json.field("max_attempts", UInt64(task.maximumAttempts))
        json.field("timeout_ms", task.timeout)
        if let limit = task.timeLimit { json.field("time_limit_ms", limit) }
        task.backoff?.write(to: &json)
        json.endObject()
    }
}

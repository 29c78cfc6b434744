// Routes that show and configure automatic placement.

import HTTP
import JSON
import Primitives
import Store

extension RouteEntry {
    static let placement: [RouteEntry] = [
        read("getPlacement", "/placement", .read(.cluster)) { _, _ throws(Problem) in
            .lookup { keyspace, _ in .json { writePlacement(of: keyspace, to: &$0) } }
        },
        RouteEntry("changePlacement", .patch, "/placement", .of(ChangePlacement.self), Parameter.routing) {
            api, request throws(Problem) in
            let action: ChangeFleetSettings = try placementChange(
                AuthRequestBody(
                    request, api,
                    [
                        "repair_after", "remove_after", "leader_zone", "paused", "repair_after_ms",
                        "remove_after_ms",
                    ]))
            return try action.removeAfter == nil && action.leaderZone == nil
                ? planSettings(action.base, request, api) : planSettings(action, request, api)
        }
        .readingBody()
        .errors(.badJSON, .invalid),
    ]
    .scope(.cluster)
    .setting(.placement, at: "/placement", nameField: nil, statusFields: ["nodes", "moves"])

    /// Plans `PATCH /members/{name}` with the field `drain`.
    static func planDrain(_ name: String, _ isDraining: Bool, _ request: RequestContext, _ api: HTTPAPI)
        throws(Problem) -> Plan
    {
        guard request.parameters[.wait] == nil else {
            throw Problem(.badRequest, "a drain does not support wait: follow it with GET /placement")
        }
        let action = DrainNode { ($0.name, $0.isDraining) = (name, isDraining) }
        return .write(
            try plan(action, .patch, request, api, allowsHold: false) { reply in
                .json { json in
                    if let member = reply.output.member(named: name) { write(member, to: &json) }
                    json.field("draining", isDraining)
                }
            })
    }

    private static func planSettings<A: Action>(_ action: A, _ request: RequestContext, _ api: HTTPAPI)
        throws(Problem) -> Plan where A.Output == PlacementSettings
    {
        .write(
            try plan(action, .patch, request, api, allowsHold: false) { reply in
                .json { write(reply.output, to: &$0) }
            })
    }

    /// Accepts a duration also in the form that a GET returns.
    private static func duration(_ name: String, in body: AuthRequestBody) throws(Problem) -> String? {
        guard let value = body.json[name + "_ms"] else { return try body.text(name) }
        guard let milliseconds = value.integer, body.json[name] == nil else {
            throw Problem.invalid(name + "_ms", "must be a number, and excludes \(name)")
        }
        return "\(milliseconds)ms"
    }

    private static func placementChange(_ body: AuthRequestBody) throws(Problem) -> ChangeFleetSettings {
        var change: ChangeFleetSettings = ChangeFleetSettings()
        change.leaderZone = try leaderZone(body, of: Namespace.defaultName)
        if let text = try duration("remove_after", in: body) {
            guard let delay = parseDuration(Array(text.utf8))?.milliseconds,
                delay == 0 || PlacementSettings.repairDelays.contains(delay)
            else {
                throw Problem.invalid("remove_after", "must be from 1s to 8760h, or 0s to keep dead hosts")
            }
            change.removeAfter = delay
        }
        var action = ChangePlacement()
        if let text = try duration("repair_after", in: body) {
            action.repairAfter = parseDuration(Array(text.utf8))?.milliseconds
            guard action.repairAfter.map(PlacementSettings.repairDelays.contains) == true else {
                throw Problem.invalid("repair_after", "must be from 1s to 8760h, for example 30s, 5m or 1h")
            }
        }
        if let value = body.json["paused"] {
            guard let isPaused = value.bool else { throw Problem.invalid("paused", "must be true or false") }
            action.isPaused = isPaused
        }
        guard
            action.repairAfter != nil || action.isPaused != nil || change.removeAfter != nil
                || change.leaderZone != nil
        else {
            throw Problem.invalid("", "must have repair_after, remove_after, leader_zone or paused")
        }
        change.base = action
        return change
    }

    private static func write(_ settings: PlacementSettings, to json: inout JSONWriter) {
        json.field("repair_after_ms", settings.repairAfter)
        json.field("remove_after_ms", settings.removeAfter)
        if !settings.leaderZone.isEmpty { json.field("leader_zone", settings.leaderZone) }
        json.field("paused", settings.isPaused)
    }

    private static func writePlacement(of keyspace: Keyspace, to json: inout JSONWriter) {
        var counts: [NodeID: Int] = [:]
        for replica in keyspace.groups().flatMap(\.replicas) { counts[replica.node, default: 0] += 1 }
        write(keyspace.placementSettings, to: &json)
        json.name("nodes")
        json.beginArray()
        for member in keyspace.memberList.active {
            let placement = keyspace.placement(of: member.id)
            json.beginObject()
            json.field("name", member.name)
            if !placement.report.zone.isEmpty { json.field("zone", placement.report.zone) }
            json.field("replicas", counts[member.id, default: 0])
            json.field("draining", placement.isDraining)
            if placement.report.memoryLimit > 0 {
                json.field("memory_bytes", placement.report.memoryUsed)
                json.field("memory_limit_bytes", placement.report.memoryLimit)
            }
            if let capacity = keyspace.capacity(of: member.id) {
                json.field("disk_free_bytes", capacity.diskFree)
                json.field("max_replicas", min(capacity.maxReplicas, Store.Limits.replicasPerNode))
            }
            json.endObject()
        }
        json.endArray()
        json.name("moves")
        NamespaceWriter().writeMoves(of: keyspace, to: &json)
    }
}

// Responses to clock requests.

import Clocks
import HTTP
import JSON
import Primitives

extension HTTPAPI {
    func render(
        clock query: ClockQuery, _ status: ClockStatus?, traits: RequestTraits, context: ResponseContext
    ) -> HTTP.Response {
        guard let status else { preconditionFailure("the clock status was not collected") }
        if let rejection = status.rejection {
            return problem(Self.problem(rejection), traits: traits, context: context)
        }
        return json(revision: context.revision, traits: traits, context: context) { json in
            json.beginObject()
            switch query {
            case .now(let uncertainty): write(status, uncertainty: uncertainty, to: &json)
            case .skew: writeSkew(status, to: &json)
            case .read, .tick, .observe: writeFields(of: status, to: &json)
            }
            json.endObject()
        }
    }

    /// Writes the readings of all clocks.
    func writeFields(of status: ClockStatus, to json: inout JSONWriter) {
        json.name("physical")
        json.beginObject()
        write(status, uncertainty: false, to: &json)
        json.field("monotonic_ms", status.monotonic.nanoseconds / 1_000_000)
        if let own = status.rows.first {
            json.name("offset_ms_estimate")
            json.beginObject()
            for offset in own.offsets { json.field(offset.name, milliseconds(offset.estimate)) }
            json.endObject()
        }
        json.endObject()
        json.field("lamport", status.stamp.lamport ?? 0)
        json.field("hlc", status.stamp.hybrid?.text ?? "")
        json.name("vector")
        json.beginObject()
        for (name, count) in (status.stamp.vector?.counts ?? [:]).sorted(by: { $0.key < $1.key }) {
            json.field(name, count)
        }
        json.endObject()
    }

    /// Writes the offsets between the nodes' clocks.
    private func writeSkew(_ status: ClockStatus, to json: inout JSONWriter) {
        json.name("skew")
        json.beginObject()
        for row in status.rows {
            json.name(row.name)
            json.beginObject()
            json.field("age_ms", row.age.milliseconds)
            json.name("offsets")
            json.beginObject()
            for offset in row.offsets {
                json.name(offset.name)
                json.beginObject()
                json.field("offset_ms", milliseconds(offset.estimate))
                json.field("error_ms", milliseconds(offset.error))
                json.endObject()
            }
            json.endObject()
            json.endObject()
        }
        json.endObject()
        json.name("agreement")
        guard let agreement = status.agreement else { return json.null() }
        json.beginObject()
        json.field("agreeing", agreement.agreeing)
        json.field("clocks", agreement.clocks)
        json.field("offset_ms", milliseconds(agreement.interval.estimate))
        json.field("error_ms", milliseconds(agreement.interval.error))
        json.field("disagreement_ms", milliseconds(agreement.disagreement))
        json.endObject()
    }

    private func milliseconds(_ microseconds: Int64) -> Double { Double(microseconds) / 1_000 }

    private func write(_ status: ClockStatus, uncertainty: Bool, to json: inout JSONWriter) {
        json.field("time", status.wall.rfc3339)
        json.field("unix_ms", status.wall.milliseconds)
        if status.correction != 0 { json.field("correction_ms", milliseconds(status.correction)) }
        json.field("synchronized", status.errorBound != nil && status.correction == 0)
        // The remaining fields need an error bound. There is none if the clock is unsynchronized or the node
        // is correcting it.
        guard let bound = status.errorBound, status.correction == 0 else { return }
        // Add 1 ms to the error bound, because the clock reading is rounded down to whole milliseconds.
        json.field("error_bound_ms", bound.milliseconds + 1)
        guard uncertainty else { return }
        let (minimum, maximum) = (bound.milliseconds + 1, bound.milliseconds + 2)
        json.field("earliest", WallTime(milliseconds: status.wall.milliseconds - minimum).rfc3339)
        json.field("latest", WallTime(milliseconds: status.wall.milliseconds + maximum).rfc3339)
    }

    static func problem(_ rejection: ClockError) -> Problem {
        switch rejection {
        case .ahead(let ahead, let maximum):
            return Problem(
                .clockAhead,
                """
                hlc is \(ahead) ms ahead of this node's clock, more than the \(maximum.milliseconds) ms \
                allowed
                """
            )
            .with("ahead_ms", .number(UInt64(max(0, ahead))))
            .with("max_clock_skew_ms", .number(UInt64(max(0, maximum.milliseconds))))
        case .tooLarge(let kind):
            return .invalid(kind.rawValue, "must be at most \(ProcessClocks.maxObservedCount)")
        case .tooManyProcesses:
            return .invalid("vector", "would exceed the limit of \(VectorTime.maxProcesses) processes")
        }
    }
}

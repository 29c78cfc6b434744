import JSON
package import Primitives

/// The last hour of a node's main metrics, as `GET /metrics/history` returns it.
package struct MetricsHistory: Sendable {
    package enum Series: String, CaseIterable, Sendable {
        case reads = "reads_per_second"
        case writes = "writes_per_second"
        case errors = "errors_per_second"
        case readMedian = "read_p50_seconds"
        case readTail = "read_p99_seconds"
        case writeMedian = "write_p50_seconds"
        case writeTail = "write_p99_seconds"
        case syncMedian = "fsync_p50_seconds"
        case syncTail = "fsync_p99_seconds"
        case cpu = "cpu_cores"
        case received = "received_bytes_per_second"
        case sent = "sent_bytes_per_second"
        case memory = "memory_bytes"
        case log = "wal_bytes"
        case store = "store_bytes"
        case keys
    }

    package static let interval = Instant.TimeAmount.seconds(10)
    private static let capacity = 360

    /// The values are in the order of `Series.allCases`, with NaN for a missing one.
    private var samples: [(time: WallTime, values: [Double])] = []

    package init() {}

    package mutating func record(at time: WallTime, _ value: (Series) -> Double?) {
        // Samples from the future are dropped too, so that times still ascend after the clock is set back.
        let oldest = time.milliseconds - (Self.interval * Self.capacity).milliseconds
        samples.removeAll { $0.time >= time || $0.time.milliseconds <= oldest }
        if samples.count == Self.capacity { samples.removeFirst() }
        samples.append((time, Series.allCases.map { value($0) ?? .nan }))
    }

    /// The history as a JSON object.
    package var jsonText: [UInt8] {
        var json = JSONWriter()
        json.beginObject()
        write(to: &json)
        json.endObject()
        return json.take()
    }

    func write(to json: inout JSONWriter) {
        json.field("interval_ms", Self.interval.milliseconds)
        json.name("times_ms")
        json.beginArray()
        for sample in samples { json.number(sample.time.milliseconds) }
        json.endArray()
        json.name("series")
        json.beginObject()
        for (index, series) in Series.allCases.enumerated() {
            json.name(series.rawValue)
            json.beginArray()
            for sample in samples {
                let value = sample.values[index]
                if value.isFinite { json.number((value * 1e6).rounded() / 1e6) } else { json.null() }
            }
            json.endArray()
        }
        json.endObject()
    }
}

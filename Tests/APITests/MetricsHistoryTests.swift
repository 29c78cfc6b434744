import JSON
import Primitives
import Testing

@testable import API

@Suite struct MetricsHistoryTests {
    /// Records samples at these seconds, and returns the seconds of those that are kept.
    private func kept(_ seconds: [Int64]) throws -> [Int64] {
        var history = MetricsHistory()
        for second in seconds { history.record(at: WallTime(milliseconds: second * 1_000)) { _ in nil } }
        var json = JSONWriter()
        json.beginObject()
        history.write(to: &json)
        json.endObject()
        let times = try #require(try JSONValue(parsing: json.take())["times_ms"]?.elements)
        return times.compactMap(\.integer).map { $0 / 1_000 }
    }

    @Test func `the history holds at most 360 samples of the last hour, in order`() throws {
        #expect(try kept(Array(1...400)) == Array(41...400))
        #expect(try kept([10, 20, 3_615]) == [20, 3_615])
        #expect(try kept([10, 20, 30, 15]) == [10, 15])
    }
}

import Primitives
import Testing

@Suite struct QuantityTests {
    @Test(
        arguments: [
            ("90", 90_000), ("0", 0), ("250ms", 250), ("1.5s", 1_500), ("0.1h", 360_000),
            ("1h30m", 5_400_000),
            ("1h0m0s", 3_600_000), ("1m30s500ms", 90_500), ("30d", 2_592_000_000), ("1w1d", 691_200_000),
        ] as [(String, Int64)])
    func `durations are parsed`(text: String, milliseconds: Int64) {
        #expect(Instant.TimeAmount(parsing: Array(text.utf8))?.nanoseconds == milliseconds * 1_000_000)
    }

    @Test(arguments: ["", "h", "1h30", "30m1h", "1m1m", "1M", "1y", "-1s", "1,5s", "1h 30m", "1.2.3s", "1e3"])
    func `ambiguous or malformed durations are rejected`(text: String) {
        #expect(Instant.TimeAmount(parsing: Array(text.utf8)) == nil)
    }

    @Test func `a duration beyond the clock's range is clamped`() {
        for text in ["18446744073709551615h", "15000w100000d"] {
            #expect(Instant.TimeAmount(parsing: Array(text.utf8))?.nanoseconds == .max)
        }
    }

    @Test(
        arguments: [
            ("4096", 4_096), ("10B", 10), ("1Gi", 1_073_741_824), ("1GiB", 1_073_741_824),
            ("1g", 1_073_741_824),
            ("512MB", 512_000_000), ("512mb", 512_000_000), ("2kB", 2_000), ("64 MiB", 67_108_864),
            ("1.5Ki", 1_536), ("1TB", 1_000_000_000_000),
        ] as [(String, Int)])
    func `sizes are parsed`(text: String, bytes: Int) {
        #expect(parseByteCount(Array(text.utf8)) == bytes)
    }

    @Test(arguments: ["", "Gi", "-1", "1.5", "1,5G", "1GG", "1Gbit", "9223372036854775808", "99999999999T"])
    func `malformed or overflowing sizes are rejected`(text: String) {
        #expect(parseByteCount(Array(text.utf8)) == nil)
    }
}

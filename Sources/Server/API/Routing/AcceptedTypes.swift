import HTTP

/// The media ranges in a request's `Accept` headers (RFC 9110, section 12.5.1).
struct AcceptedTypes {
    private struct MediaRange {
        let type: String
        /// The quality value in thousandths; zero means not acceptable.
        let weight: Int
    }

    private var ranges: [MediaRange] = []

    init(of request: HTTP.Request) {
        guard request.field("accept") != nil else { return }
        for field in request.fields(named: "accept") {
            for range in field.split(separator: UInt8(ascii: ",")) {
                let parts = range.split(separator: UInt8(ascii: ";")).map {
                    String(decoding: $0.filter { $0 != 32 && $0 != 9 }, as: UTF8.self).lowercased()
                }
                guard let type = parts.first else { continue }
                let weight = parts.first { $0.hasPrefix("q=") }.map { Self.thousandths($0.dropFirst(2)) }
                ranges.append(MediaRange(type: type, weight: weight ?? 1000))
            }
        }
    }

    /// Whether `type` is listed explicitly and preferred to `other`. With equal weights, the one listed first
    /// wins.
    func prefers(_ type: String, over other: String) -> Bool {
        guard let index = ranges.firstIndex(where: { $0.type == type }) else { return false }
        let weight = ranges[index].weight
        let otherIndex = ranges.firstIndex { $0.type == other }
        let otherWeight = otherIndex.map { ranges[$0].weight } ?? wildcardWeight(like: other)
        return weight > 0
            && (weight > otherWeight || weight == otherWeight && index < otherIndex ?? ranges.count)
    }

    private func wildcardWeight(like type: String) -> Int {
        let family = type.prefix { $0 != "/" } + "/*"
        return (ranges.first { $0.type == family } ?? ranges.first { $0.type == "*/*" })?.weight ?? 0
    }

    /// Parses a quality value such as `0.75`. An invalid value counts as 1.
    private static func thousandths(_ text: Substring) -> Int {
        guard text.first == "0" else { return 1000 }
        let digits = text.dropFirst(2).prefix(3)
        return (0..<3).reduce(0) { sum, index in
            let digit = index < digits.count ? digits[digits.index(digits.startIndex, offsetBy: index)] : "0"
            return sum * 10 + (digit.wholeNumberValue ?? 0)
        }
    }
}

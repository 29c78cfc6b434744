import HTTP

/// The media ranges in a request's `Accept` headers (RFC 9110, section 12.5.1).
struct AcceptedTypes {
    private struct Wish {
        let type: String
        /// The quality value in thousandths; zero means not acceptable.
        let weight: Int
    }

    private var wishes: [Wish] = []

    init(of request: HTTP.Request) {
        guard request.field("accept") != nil else { return }
        for field in request.fields(named: "accept") {
            for wish in field.split(separator: UInt8(ascii: ",")) {
                let parts = wish.split(separator: UInt8(ascii: ";")).map {
                    String(decoding: $0.filter { $0 != 32 && $0 != 9 }, as: UTF8.self).lowercased()
                }
                guard let type = parts.first else { continue }
                let weight = parts.first { $0.hasPrefix("q=") }.map { Self.thousandths($0.dropFirst(2)) }
                wishes.append(Wish(type: type, weight: weight ?? 1000))
            }
        }
    }

    /// Whether `type` is listed explicitly and preferred to `other`. With equal weights, the one listed first
    /// wins.
    func names(_ type: String, before other: String) -> Bool {
        guard let place = wishes.firstIndex(where: { $0.type == type }) else { return false }
        let weight = wishes[place].weight
        let otherPlace = wishes.firstIndex { $0.type == other }
        let otherWeight = otherPlace.map { wishes[$0].weight } ?? weightOfAny(like: other)
        return weight > 0
            && (weight > otherWeight || weight == otherWeight && place < otherPlace ?? wishes.count)
    }

    private func weightOfAny(like type: String) -> Int {
        let family = type.prefix { $0 != "/" } + "/*"
        return (wishes.first { $0.type == family } ?? wishes.first { $0.type == "*/*" })?.weight ?? 0
    }

    /// Parses a quality value such as `0.75`. An invalid value counts as 1.
    private static func thousandths(_ text: Substring) -> Int {
        guard text.first == "0" else { return 1000 }
        let digits = text.dropFirst(2).prefix(3)
        return (0..<3).reduce(0) { sum, place in
            let digit = place < digits.count ? digits[digits.index(digits.startIndex, offsetBy: place)] : "0"
            return sum * 10 + (digit.wholeNumberValue ?? 0)
        }
    }
}

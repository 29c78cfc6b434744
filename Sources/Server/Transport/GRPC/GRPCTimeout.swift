public import Primitives

extension Instant.TimeAmount {
    /// Parses a `grpc-timeout` header: up to eight digits and a unit.
    public init?(grpcTimeout text: [UInt8]) {
        let maxDigits: Int = 8
        guard let unit = text.last, 1...maxDigits ~= text.count - 1,
            let count = UInt32(String(decoding: text.dropLast(), as: UTF8.self)).map({ Int($0) })
        else { return nil }
        switch Unicode.Scalar(unit) {
        case "H": self = .seconds(count * 3_600)
        case "M": self = .seconds(count * 60)
        case "S": self = .seconds(count)
        case "m": self = .milliseconds(count)
        case "u": self = .microseconds(count)
        case "n": self.init(nanoseconds: Int64(count))
        default: return nil
        }
    }
}

import Foundation
import ParleyClient
import Testing

@Suite struct AsyncValueTests {
    private enum Shape: Codable, Equatable {
        case point
        case circle(radius: Float)
    }

    private struct Sample: Codable, Equatable {
        var name = "a\"\n"
        var absent: Int?
        var flag = true
        var limits: [UInt64?] = [.max, nil]
        var shapes = [Shape.point, .circle(radius: 0.1)]
        var table = ["b": [Int64.min], "a": []]
    }

    @Test func `a Codable value is stored as JSON with sorted members`() throws {
        let value = try AsyncParley.Value.json(Sample())
        let expected = """
            {"flag":true,"limits":[18446744073709551615,null],"name":"a\\"\\n",\
            "shapes":[{"point":{}},{"circle":{"radius":0.1}}],"table":{"a":[],"b":[-9223372036854775808]}}
            """
        #expect(value.description == expected)
        #expect(try value.decode(Sample.self) == Sample())
    }

    @Test(arguments: ["256", "-1", "1.5", "\"1\"", "true", "null", "[1]", "", "1 2"])
    func `a value that does not fit its type is a decoding error`(text: String) {
        #expect(throws: DecodingError.self) { try AsyncParley.Value.text(text).decode(UInt8.self) }
    }

    @Test func `JSON saved on Windows is decoded`() throws {
        #expect(try AsyncParley.Value.text("\u{feff}[1.0]\r\n").decode([Int].self) == [1])
    }

    @Test func `a number that JSON cannot hold is an encoding error`() {
        #expect(throws: EncodingError.self) { try AsyncParley.Value.json([Double.nan]) }
        #expect(throws: EncodingError.self) { try AsyncParley.Value.json(Float.infinity) }
    }

    private struct Order: Codable, Equatable {
        var data: Data? = Data([0, 255, 254, 1])
        var url = URL(string: "https://example.com/a?b=c%20d")
        var prices = ["0", "-7", "19.99", "1e19", "-1e-30", "1234567890123456789.0123456789012345678"].map {
            Decimal(string: $0)
        }
    }

    @Test func `Foundation's types are coded as Foundation codes them`() throws {
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        let value = try AsyncParley.Value.json(Order())
        #expect(value == .binary(try encoder.encode(Order())))
        #expect(try value.decode(Order.self) == Order())
        let large = Order(prices: [Decimal(string: "-1e40"), .greatestFiniteMagnitude])
        #expect(try AsyncParley.Value.json(large).decode(Order.self) == large)
        #expect(try AsyncParley.Value.text("[-0.0,1.50E+2]").decode([Decimal].self) == [0, 150])
        #expect(throws: DecodingError.self) { try AsyncParley.Value.text("1e300").decode(Decimal.self) }
    }

    @Test func `Foundation's types are decoded as earlier releases stored them`() throws {
        let stored: AsyncParley.Value = """
            {"data":[0,255,254,1],"url":{"relative":"https://example.com/a?b=c%20d"},"prices":[{"exponent":1,\
            "isCompact":true,"isNegative":false,"length":1,"mantissa":[7,0,0,0,0,0,0,0]}]}
            """
        #expect(try stored.decode(Order.self) == Order(prices: [70]))
    }
}

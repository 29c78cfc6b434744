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
        #expect(throws: EncodingError.self) { try AsyncParley.Value.json([Decimal.nan]) }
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

    private struct Record: Codable, Equatable {
        var data: Data = Data([0, 255, 254, 1])
        var date: Date = Date(timeIntervalSinceReferenceDate: 700_000_000.25)
        var decimals: [Decimal?] = ["19.99", "-1e40", "1e-30"].map { Decimal(string: $0) }
        var id: UUID? = UUID(uuidString: "E621E1F8-C36C-495A-93FC-0C247A3E6E5F")
        var names: [Int: String] = [2: "é/\u{1}", 10: ""]
        var numbers: [Double] = [1, 0.1, 1e300]
        var url: URL? = URL(string: "https://example.com/a?b=c%20d")
    }

    @Test func `values are read and written as by release 0.5.0`() throws {
        let stored: AsyncParley.Value = """
            {"data":"AP/+AQ==","date":700000000.25,"decimals":[19.99,\
            -10000000000000000000000000000000000000000.0,0.000000000000000000000000000001],\
            "id":"E621E1F8-C36C-495A-93FC-0C247A3E6E5F","names":{"10":"","2":"é/\\u0001"},\
            "numbers":[1.0,0.1,1e+300],"url":"https://example.com/a?b=c%20d"}
            """
        #expect(try stored.decode(Record.self) == Record())
        // That release also reads a whole Double without a fraction.
        let written: String = try AsyncParley.Value.json(Record()).description
        #expect(written == stored.description.replacing("[1.0,", with: "[1,"))
        let relative: AsyncParley.Value = #"[{"base":"https://example.com/a/","relative":"b"}]"#
        #expect(try relative.decode([URL].self).map(\.absoluteString) == ["https://example.com/a/b"])
    }

    @Test func `a program's own type may look like a stored URL`() throws {
        let value: AsyncParley.Value = #"{"relative":"b"}"#
        #expect(try value.decode([String: String].self) == ["relative": "b"])
    }

    @Test func `Foundation's types are decoded as earlier releases stored them`() throws {
        let stored: AsyncParley.Value = """
            {"data":[0,255,254,1],"url":{"relative":"https://example.com/a?b=c%20d"},"prices":[{"exponent":1,\
            "isCompact":true,"isNegative":false,"length":1,"mantissa":[7,0,0,0,0,0,0,0]}]}
            """
        #expect(try stored.decode(Order.self) == Order(prices: [70]))
    }
}

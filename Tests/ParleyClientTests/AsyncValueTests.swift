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
}

import Primitives
import Testing

@Suite struct ByteBuilderTests {
    @Test(arguments: [0, 767, 768, 769, 2_000])
    func `base 64 is continuous across chunks, and its output grows geometrically`(_ count: Int) {
        let bytes = (0..<count).map { UInt8($0 % 251) }
        var text: [UInt8] = []
        Base64.encode(bytes, into: &text)
        #expect(Base64.decode(text) == bytes)
        let capacities = (0..<100).map { _ in
            Base64.encode(bytes, into: &text)
            return text.capacity
        }
        #expect(Set(capacities).count < 10)
    }

    @Test func `numbers of every length are written in decimal`() {
        let powers = sequence(first: UInt64(1)) { $0 > .max / 10 ? nil : $0 * 10 }
        for number in powers.flatMap({ [$0 - 1, $0] }) + [.max] {
            var bytes = Array("x".utf8)
            bytes.append(atMost: ByteBuilder.maxDecimalCount + 1) {
                $0.text("=")
                $0.decimal(number)
            }
            #expect(bytes == Array("x=\(number)".utf8))
        }
    }
}

import Primitives
import Testing

@Suite struct ByteBuilderTests {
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

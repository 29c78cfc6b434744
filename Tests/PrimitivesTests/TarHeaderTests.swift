import Primitives
import Testing

@Suite struct TarHeaderTests {
    @Test(arguments: [0, 1, 512, 8 << 30 - 1, 8 << 30, 1 << 45])
    func `a header round-trips, also beyond the 8 GiB of octal sizes`(size: Int) {
        let header = TarHeader(
            name: "orders.parley", size: size, time: WallTime(milliseconds: 1_800_000_000_999))
        #expect(TarHeader(decoding: header.encode()) == header)
        #expect((size + header.padding) % 512 == 0 && header.padding < 512)
    }

    @Test func `a damaged or empty block is no header`() {
        var block = TarHeader(name: "a.parley", size: 5, time: WallTime(milliseconds: 0)).encode()
        block[0] += 1
        #expect(TarHeader(decoding: block) == nil)
        #expect(TarHeader(decoding: [UInt8](repeating: 0, count: 512)) == nil)
        #expect(TarHeader(decoding: []) == nil)
    }
}

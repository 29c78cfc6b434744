import Testing

@testable import Transport

@Suite struct ConnectionTableTests {
    /// A poller's token has 24 bits of the generation.
    @Test(arguments: [1 << 24 - 1, .max] as [UInt32])
    func `a slot's next connection gets another token when the generation wraps`(generation: UInt32) {
        var table = ConnectionTable()
        let index = table.addSlot()
        table.metadata[index].generation = generation
        let last = table.id(at: index)
        table.release(index)
        let tokens = [last, table.id(at: index)].map { HTTPServer.token(6, $0.slot, $0.generation) }
        #expect(tokens == [0x06ff_ffff_0000_0000, 0x0600_0000_0000_0000])
    }
}

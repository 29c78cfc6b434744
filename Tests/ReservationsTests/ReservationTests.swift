import Primitives
import Reservations
import Testing

private let mebibyte = 1 << 20

@Suite struct ReservationTests {
    private let pool = BufferPool()

    init() { pool.limit = 16 * mebibyte }

    private func reserve(_ bytes: Int, for owner: Int? = nil) -> Reservation? {
        var reservation = Reservation()
        return reservation.resize(to: bytes, in: pool, for: owner) ? reservation : nil
    }

    private func fill(with bytes: Int, for owner: Int) -> [Reservation] {
        Array(AnyIterator { reserve(bytes, for: owner) })
    }

    @Test func `a small buffer is never denied or counted`() {
        pool.limit = 0
        let reservation = reserve(BufferPool.smallBytes)
        #expect(reservation?.bytes == 0 && reservation?.token == nil && pool.used == 0)
        #expect(reserve(BufferPool.smallBytes + 1) == nil)
    }

    @Test func `memory returns when the last copy is gone`() throws {
        var reservation = Reservation()
        reservation.hold(mebibyte, in: pool)
        var token = reservation.token
        reservation.release()
        withExtendedLifetime(token) { #expect(pool.used == mebibyte) }
        token = nil
        #expect(pool.used == 0)
    }

    @Test func `a denial changes nothing, and shrinking always succeeds`() throws {
        var reservation = try #require(reserve(mebibyte))
        let hasGrown = reservation.resize(to: 17 * mebibyte, in: pool)
        #expect(!hasGrown && pool.used == mebibyte)
        pool.limit = 0
        let hasShrunk = reservation.resize(to: mebibyte / 2, in: pool)
        withExtendedLifetime(reservation) { #expect(hasShrunk && pool.used == mebibyte / 2) }
    }

    @Test func `an owner leaves memory to others, and to its own moderate requests`() {
        let held = fill(with: mebibyte, for: 1)
        #expect(held.count == 12)
        #expect(reserve(mebibyte, for: 2) != nil && reserve(64 << 10, for: 1) != nil)
        withExtendedLifetime(held) {}
    }

    @Test func `no number of owners exceeds the limit`() {
        let held = (1...50).flatMap { fill(with: 100_000, for: $0) + fill(with: 5_000, for: $0) }
        withExtendedLifetime(held) { #expect(pool.used > 15 * mebibyte && pool.used <= pool.limit) }
    }

    @Test func `one reservation at a time may exceed the limit, and leaves room for others`() {
        pool.ceiling = 32 * mebibyte
        #expect(reserve(33 * mebibyte) == nil)
        var first = reserve(32 * mebibyte, for: 1)
        #expect(first != nil && reserve(9 * mebibyte, for: 2) == nil && reserve(mebibyte, for: 1) != nil)
        first = nil
        #expect(reserve(32 * mebibyte, for: 2) != nil)
    }

    @Test func `threads that compete stay within the limit, and leave nothing behind`() async {
        await withTaskGroup { group in
            for owner in 0..<4 {
                group.addTask { [pool] in
                    var random = SeededRandom(seed: UInt64(owner))
                    var held = [Reservation](repeating: Reservation(), count: 20)
                    for step in 0..<2_000 {
                        _ = held[step % 20].resize(to: Int(random.next(below: 1 << 20)), in: pool, for: owner)
                        #expect(pool.used <= pool.limit)
                    }
                }
            }
        }
        #expect(pool.used == 0)
    }

    @Test func `a slow upload yields only once another is denied`() {
        var (steady, trickling) = (UploadPace(in: pool, at: .zero), UploadPace(in: pool, at: .zero))
        var now = Instant.zero
        for _ in 0..<10 {
            now = now + .seconds(1)
            steady.record(bytes: 100_000, at: now)
            trickling.record(bytes: 1_000, at: now)
        }
        #expect(!trickling.mustYield(in: pool, at: now))
        #expect(reserve(17 * mebibyte) == nil)
        #expect(trickling.mustYield(in: pool, at: now) && !steady.mustYield(in: pool, at: now))
        #expect(steady.mustYield(in: pool, at: now + .seconds(2)), "earlier speed earns no long pause")
    }
}

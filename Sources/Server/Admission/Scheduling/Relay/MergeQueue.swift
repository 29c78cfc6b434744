import Reservations

/// Decides which merged lists get memory for further pages, and keeps the others in order.
///
/// A list learns its size only as it goes, so lists that each hold a part could wait for each other for
/// ever. One of them at a time may therefore exceed the limit, which lets it finish.
package final class MergeQueue<Owner: Hashable> {
    /// One list's entry.
    package final class Claim {
        fileprivate let owner: Owner
        fileprivate let request: UInt64
        /// An export lasts as long as its client likes, so it leaves a quarter of the pool to pages.
        fileprivate let isExport: Bool
        fileprivate var reservation: Reservation = Reservation()
        fileprivate var hasBegun: Bool = false
        package fileprivate(set) var isWaiting: Bool = false

        package init(owner: Owner, request: UInt64, isExport: Bool) {
            self.owner = owner
            self.request = request
            self.isExport = isExport
        }

        package var bytes: Int { reservation.bytes }
    }

    private struct Line: Hashable {
        let owner: Owner
        let isExport: Bool
    }

    /// Called for a waiting list that may now succeed.
    package var wake: (_ request: UInt64) -> Void = { _ in }
    private let pool: BufferPool
    private var held: [Line: Int] = [:]
    private var starting: [Line: [Claim]] = [:]
    private var growing: [Claim] = []
    private var overdrawn: Claim?

    init(pool: BufferPool) { self.pool = pool }

    /// Returns whether the claim now has `bytes`; otherwise it waits.
    package func reserve(_ bytes: Int, for claim: Claim) -> Bool {
        guard bytes <= claim.bytes || (claim.hasBegun ? mayGrow(claim, to: bytes) : mayBegin(claim, bytes))
        else {
            if !claim.isWaiting {
                if claim.hasBegun {
                    growing.append(claim)
                } else {
                    starting[line(claim), default: []].append(claim)
                }
            }
            claim.isWaiting = true
            return false
        }
        withdraw(claim)
        claim.hasBegun = true
        hold(bytes, for: claim)
        return true
    }

    /// Records what a list has in memory.
    package func hold(_ bytes: Int, for claim: Claim) {
        let before: Int = claim.bytes
        claim.reservation.hold(bytes, in: pool)
        guard claim.bytes != before else { return }
        let total: Int = held[line(claim), default: 0] + claim.bytes - before
        held[line(claim)] = total == 0 ? nil : total
        if overdrawn === claim, claim.bytes == 0 || pool.used <= limit(of: claim) { overdrawn = nil }
        if claim.bytes < before { wakeWaiting() }
    }

    /// Stops waiting.
    package func withdraw(_ claim: Claim) {
        guard claim.isWaiting else { return }
        claim.isWaiting = false
        if claim.hasBegun { return growing.removeAll { $0 === claim } }
        starting[line(claim)]?.removeAll { $0 === claim }
        if let next = starting[line(claim)]?.first { wake(next.request) } else { starting[line(claim)] = nil }
    }

    private func wakeWaiting() {
        for claim in growing { wake(claim.request) }
        for claims in starting.values { if let first = claims.first { wake(first.request) } }
    }

    private func line(_ claim: Claim) -> Line { Line(owner: claim.owner, isExport: claim.isExport) }
    private func limit(of claim: Claim) -> Int { claim.isExport ? pool.limit / 4 * 3 : pool.limit }
    private var used: Int { pool.used - (overdrawn?.bytes ?? 0) }

    /// A client's new lists may take as much as they leave free.
    private func mayBegin(_ claim: Claim, _ bytes: Int) -> Bool {
        guard (starting[line(claim)]?.first ?? claim) === claim else { return false }
        return pool.used == 0 || held[line(claim), default: 0] + bytes <= limit(of: claim) - used
    }

    private func mayGrow(_ claim: Claim, to bytes: Int) -> Bool {
        if overdrawn !== claim, bytes - claim.bytes <= limit(of: claim) - used { return true }
        guard (overdrawn ?? claim) === claim, bytes <= pool.ceiling else { return false }
        overdrawn = claim
        return true
    }
}

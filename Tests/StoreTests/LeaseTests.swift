import Primitives
import Testing

@testable import Store

@Suite struct LeaseTests {
    @Test func `a lease is granted with a generated id or with the requested one`() {
        var keyspace = Keyspace()
        keyspace.put("k", "1")
        let outcome = keyspace.lease(
            GrantLease(LeaseSettings(timeToLive: 5_000, lockDelay: 3, name: "n", meta: "m")), time: 7_000)
        guard case .coordinated(.lease(.granted(let lease))) = outcome else {
            Issue.record("\(outcome)")
            return
        }
        #expect(lease.id == "l-1" && lease.timer == 2 && lease.isPrivate == false)
        #expect(lease.grantedRevision == Revision(2) && lease.grantedAt == WallTime(milliseconds: 7_000))
        #expect(lease.settings == LeaseSettings(timeToLive: 5_000, lockDelay: 3, name: "n", meta: "m"))
        #expect(keyspace.lease("l-1") == lease)
        #expect(keyspace.revision == Revision(2), "a lease is no key: the revision stays")
        #expect(keyspace.grant("web 1").id == "web 1")
        #expect(
            keyspace.lease(GrantLease(LeaseSettings(id: "web 1", timeToLive: 1)))
                == .rejected(.coordination(.leaseExists("web 1"))))
        keyspace.checkLeases()
    }

    @Test func `a generated lease id never collides with a client-chosen id`() {
        var keyspace = Keyspace()
        keyspace.grant("l-2")
        keyspace.grant("l-3")
        guard
            case .coordinated(.lease(.granted(let lease))) = keyspace.lease(
                GrantLease(LeaseSettings(timeToLive: 1)))
        else {
            Issue.record("no lease")
            return
        }
        #expect(lease.id == "l-4")
        keyspace.checkLeases()
    }

    @Test func `renewing, revoking or attaching a key to a missing lease is rejected`() {
        var keyspace = Keyspace()
        let rejection = Outcome.rejected(.coordination(.leaseNotFound("a")))
        #expect(keyspace.lease(RenewLease(id: "a", timeToLive: 1)) == rejection)
        #expect(keyspace.lease(RevokeLease(id: "a")) == rejection)
        #expect(keyspace.put("k", "v", under: .existing("a")) == rejection)
        #expect(keyspace.count == 0 && keyspace.revision == Revision(1))
        #expect(keyspace.takeNotifications().isEmpty)
    }

    @Test
    func `revoking a lease deletes its keys in order at one revision and records the cause`() {
        var keyspace = Keyspace()
        keyspace.grant("a")
        for key in ["z", "b", "m"] { keyspace.put(key, "1", under: .existing("a")) }
        keyspace.put("c", "1")
        #expect(keyspace.keys(under: "a") == ["b", "m", "z"])
        #expect(
            keyspace.lease(RevokeLease(id: "a"))
                == .coordinated(.lease(.revoked(keys: 3, holds: 0, revision: Revision(6)))))
        #expect(keyspace.text() == "c=1")
        #expect(keyspace.changeText(from: 6) == "6:-b(a) 6:-m(a) 6:-z(a)")
        #expect(keyspace.text(at: 5) == "b=1 c=1 m=1 z=1", "what was stays readable")
        keyspace.checkLeases()
    }

    @Test func `keys of leases that expire together are deleted at one revision, in key order`() {
        var keyspace = Keyspace()
        let timers = ["x", "y"].map { keyspace.grant($0).timer }
        for (key, lease) in [("d", "x"), ("a", "y"), ("c", "x"), ("b", "y")] {
            keyspace.put(key, "1", under: .existing(lease))
        }
        #expect(keyspace.fire(timers) == .coordinated(.timers(2)))
        #expect(keyspace.changeText(from: 6) == "6:-a(y) 6:-b(y) 6:-c(x) 6:-d(x)")
        #expect(keyspace.revision == Revision(6) && keyspace.count == 0)
        keyspace.checkLeases()
    }

    @Test func `revoking a lease without keys does not advance the revision`() {
        var keyspace = Keyspace()
        keyspace.grant("a")
        #expect(
            keyspace.lease(RevokeLease(id: "a"))
                == .coordinated(.lease(.revoked(keys: 0, holds: 0, revision: Revision(1)))))
    }

    @Test func `when a release-mode lease expires, its keys are detached at a new revision`() {
        var keyspace = Keyspace()
        let timer = keyspace.grant("a", end: .release).timer
        keyspace.put("k", "1", under: .existing("a"))
        keyspace.put("j", "2", under: .existing("a"))
        keyspace.fire([timer])
        #expect(keyspace.changeText(from: 4) == "4:j=2 4:k=1")
        #expect(keyspace.lease(ofKey: "k") == nil)
        let item = (try? keyspace.get(Array("k".utf8)).get())??
            .version
        #expect(item == 2)
        #expect(keyspace.text(at: 3) == "j=2 k=1")
        keyspace.checkLeases()
    }

    @Test func `delete-mode and release-mode leases can expire in one command`() {
        var keyspace = Keyspace()
        let timers = [keyspace.grant("d").timer, keyspace.grant("r", end: .release).timer]
        keyspace.put("1", "x", under: .existing("r"))
        keyspace.put("2", "x", under: .existing("d"))
        keyspace.put("3", "x", under: .existing("r"))
        keyspace.fire(timers)
        #expect(keyspace.changeText(from: 5) == "5:1=x 5:-2(d) 5:3=x")
        keyspace.checkLeases()
    }

    @Test func `a put moves a key between leases, and a plain put detaches it`() {
        var keyspace = Keyspace()
        keyspace.grant("a")
        keyspace.grant("b")
        keyspace.put("k", "1", under: .existing("a"))
        #expect(keyspace.lease(ofKey: "k") == "a" && keyspace.keys(under: "a") == ["k"])
        keyspace.put("k", "2", under: .existing("b"))
        #expect(keyspace.lease(ofKey: "k") == "b" && keyspace.keys(under: "b") == ["k"])
        #expect(keyspace.keys(under: "a").isEmpty)
        keyspace.lease(RevokeLease(id: "a"))
        #expect(keyspace.text() == "k=2")
        keyspace.put("k", "3")
        #expect(keyspace.lease(ofKey: "k") == nil && keyspace.keys(under: "b").isEmpty)
        keyspace.lease(RevokeLease(id: "b"))
        #expect(keyspace.text() == "k=3")
        keyspace.checkLeases()
    }

    @Test func `a key moves between leases whose ids are canonically equivalent in Unicode`() {
        var keyspace = Keyspace()
        let (composed, decomposed) = ("caf\u{e9}", "cafe\u{301}")
        keyspace.grant(composed)
        keyspace.grant(decomposed)
        keyspace.put("k", "1", under: .existing(composed))
        keyspace.put("k", "2", under: .existing(decomposed))
        keyspace.checkLeases()
        keyspace.lease(RevokeLease(id: composed))
        #expect(keyspace.text() == "k=2")
        keyspace.lease(RevokeLease(id: decomposed))
        #expect(keyspace.text() == "")
        keyspace.checkLeases()
    }

    @Test func `a put keeps the key's current lease if requested`() {
        var keyspace = Keyspace()
        keyspace.grant("a")
        keyspace.put("k", "1", under: .existing("a"))
        guard case .put(let outcome) = keyspace.put("k", "2", under: .current) else {
            Issue.record("not written")
            return
        }
        #expect(outcome.lease == "a" && outcome.version == 2)
        #expect(keyspace.keys(under: "a") == ["k"])
        guard case .put(let free) = keyspace.put("j", "2", under: .current) else {
            Issue.record("not written")
            return
        }
        #expect(free.lease == nil)
        keyspace.checkLeases()
        keyspace.lease(RevokeLease(id: "a"))
        #expect(keyspace.text() == "j=2")
    }

    @Test(arguments: [FormatLevel.oldestServed, .newest])
    func `an increment keeps the key's lease, except in old entries`(level: FormatLevel) {
        var keyspace = Keyspace(level: level)
        keyspace.grant("a")
        keyspace.put("k", "1", under: .existing("a"))
        keyspace.put("own", "1", under: .dedicated(milliseconds: 1_000))
        let timers = keyspace.leases(limit: 9).map(\.timer)
        keyspace.apply(.increment(key: Array("own".utf8), by: 1))
        keyspace.apply(.transaction(Transaction(then: [.increment(key: Array("k".utf8), by: 1)])))
        keyspace.checkLeases()
        keyspace.fire(timers)
        #expect(keyspace.count == (level == .newest ? 0 : 2))
    }

    @Test(arguments: ["delete", "range", "batch", "transaction"])
    func `any other write or delete of a key detaches it from its lease`(_ how: String) {
        var keyspace = Keyspace()
        keyspace.grant("a")
        keyspace.put("k", "1", under: .existing("a"))
        keyspace.put("own", "1", under: .dedicated(milliseconds: 1_000))
        let operation: (String) -> Store.Operation = { name in
            let key = Array(name.utf8)
            switch how {
            case "delete": return .delete(key: key, guard: nil, returnPrevious: false, mustExist: false)
            case "range": return .deleteRange(.only(key))
            case "batch": return .batch([BatchPut(key: key, value: [])], createOnly: false)
            default:
                return .transaction(Transaction(then: [.put(key: key, value: [], returnPrevious: false)]))
            }
        }
        keyspace.apply(operation("k"))
        keyspace.apply(operation("own"))
        #expect(keyspace.keys(under: "a").isEmpty)
        #expect(keyspace.leases(limit: 9).map(\.id) == ["a"], "the lease of its own has ended with its key")
        let left = keyspace.count
        keyspace.lease(RevokeLease(id: "a"))
        #expect(keyspace.count == left)
        keyspace.checkLeases()
    }

    @Test func `a put whose guard fails does not grant a private lease`() {
        var keyspace = Keyspace()
        keyspace.put("k", "1")
        let number = keyspace.coordination.lastNumber
        let outcome = keyspace.apply(
            .leasedPut(
                key: Array("k".utf8), value: [], guard: .absent, returnPrevious: false,
                lease: .dedicated(milliseconds: 1_000)))
        #expect(outcome == .rejected(.preconditionFailed(current: Revision(2))))
        #expect(keyspace.coordination.resourceRowCount == 0 && keyspace.coordination.lastNumber == number)
    }

    @Test func `history keeps the lease of each version`() {
        var keyspace = Keyspace()
        keyspace.grant("a")
        keyspace.put("k", "1", under: .existing("a"))
        keyspace.put("k", "2")
        let old = (try? keyspace.get(Array("k".utf8), at: Revision(2)).get())??.lease
        #expect(old == "a")
    }

    @Test func `leases are listed by id, page by page`() {
        var keyspace = Keyspace()
        for id in ["b", "a", "c!", "c"] { keyspace.grant(id) }
        #expect(keyspace.leases(limit: 2).map(\.id) == ["a", "b"])
        #expect(keyspace.leases(after: "b", limit: 9).map(\.id) == ["c", "c!"])
        #expect(keyspace.leases(after: "bb", limit: 9).map(\.id) == ["c", "c!"])
        #expect(keyspace.leases(limit: 0).isEmpty)
        for key in ["3", "1", "2"] { keyspace.put(key, "", under: .existing("c")) }
        #expect(keyspace.keys(ofLease: "c", limit: 2).map(string) == ["1", "2"])
        #expect(keyspace.keys(ofLease: "c!").isEmpty)
    }
}

@Suite struct PrivateLeaseTests {
    /// Returns a store with a key that has a private lease.
    private func sample() -> (keyspace: Keyspace, id: String, timer: UInt64) {
        var keyspace = Keyspace()
        guard case .put(let outcome) = keyspace.put("k", "1", under: .dedicated(milliseconds: 2_000)),
            let id = outcome.lease, let lease = keyspace.lease(id)
        else { preconditionFailure("not written") }
        #expect(lease.isPrivate && lease.settings.timeToLive == 2_000)
        return (keyspace, id, lease.timer)
    }

    @Test func `the expiry of a private lease deletes its key and leaves no rows behind`() {
        var (keyspace, id, timer) = sample()
        keyspace.fire([timer])
        #expect(keyspace.count == 0 && keyspace.coordination.resourceRowCount == 0)
        #expect(keyspace.changeText(from: 3) == "3:-k(\(id))")
    }

    @Test func `rewriting a key with a TTL restarts the TTL under a new private lease`() {
        var (keyspace, id, timer) = sample()
        guard case .put(let again) = keyspace.put("k", "2", under: .dedicated(milliseconds: 2_000)) else {
            Issue.record("not written")
            return
        }
        #expect(again.lease != id && keyspace.lease(id) == nil)
        #expect(keyspace.fire([timer]) == .coordinated(.timers(0)))
        #expect(keyspace.text() == "k=2" && keyspace.coordination.timerCount == 1)
        keyspace.checkLeases()
    }

    @Test func `a plain put ends the key's private lease and emits notifications`() {
        var (keyspace, id, timer) = sample()
        _ = keyspace.takeNotifications()
        keyspace.put("k", "2")
        #expect(
            keyspace.takeNotifications() == [
                .disarmed(timer), .changed(RowKey(.lease, id)), .transitioned(.lease(id, .unused)),
            ])
        #expect(keyspace.coordination.resourceRowCount == 0)
    }

    @Test func `a private lease can be kept, renewed and revoked like any other lease`() {
        var (keyspace, id, timer) = sample()
        keyspace.put("k", "2", under: .current)
        #expect(keyspace.lease(ofKey: "k") == id && keyspace.lease(id)?.timer == timer)
        keyspace.lease(RenewLease(id: id, timeToLive: 9_000))
        #expect(keyspace.fire([timer]) == .coordinated(.timers(0)))
        keyspace.checkLeases()
        keyspace.lease(RevokeLease(id: id))
        #expect(keyspace.count == 0 && keyspace.coordination.resourceRowCount == 0)
    }

    @Test func `a private lease lives as long as any key is attached to it`() {
        var (keyspace, id, _) = sample()
        keyspace.put("j", "1", under: .existing(id))
        keyspace.delete("k")
        #expect(keyspace.lease(id) != nil && keyspace.keys(under: id) == ["j"])
        keyspace.checkLeases()
        keyspace.delete("j")
        #expect(keyspace.lease(id) == nil && keyspace.coordination.resourceRowCount == 0)
    }
}

@Suite struct CoordinationLimitTests {
    @Test func `full coordination state rejects grants and attaches but allows renew and revoke`() {
        var keyspace = Keyspace()
        keyspace.grant("a")
        keyspace.put("k", "1", under: .existing("a"))
        let bytes = keyspace.coordination.byteCount
        keyspace.coordination.byteCount = Limits.coordinationBytes
        let full = Outcome.rejected(.coordination(.full))
        #expect(keyspace.lease(GrantLease(LeaseSettings(timeToLive: 1))) == full)
        #expect(keyspace.put("j", "1", under: .dedicated(milliseconds: 1)) == full)
        #expect(keyspace.put("j", "1", under: .existing("a")) == full)
        #expect(keyspace.count == 1 && keyspace.revision == Revision(2))
        keyspace.lease(RenewLease(id: "a", timeToLive: nil))
        keyspace.put("j", "1")
        keyspace.lease(RevokeLease(id: "a"))
        #expect(keyspace.text() == "j=1")
        keyspace.coordination.byteCount -= Limits.coordinationBytes - bytes
        #expect(keyspace.coordination.resourceBytes == 0)
        #expect(keyspace.grant("b").id == "b")
    }

    @Test func `leased keys are limited to leasedKeyBytes`() {
        var keyspace = Keyspace()
        let id = String(repeating: "l", count: Limits.leaseIDBytes)
        keyspace.grant(id)
        let longest = String(repeating: "k", count: Limits.leasedKeyBytes)
        for choice in [LeaseChoice.existing(id), .dedicated(milliseconds: 5), .current] {
            #expect(keyspace.put(longest + "k", "1", under: choice) == .rejected(.malformedCommand))
            guard case .put = keyspace.put(longest, "1", under: choice) else {
                Issue.record("not written under \(choice)")
                continue
            }
        }
        keyspace.checkLeases()
    }
}

@Suite struct LeaseCheckpointTests {
    @Test func `leases, their keys and their timers survive a checkpoint and keep working`() throws {
        var keyspace = Keyspace()
        let timer = keyspace.grant("a", ttl: 7_000, end: .release).timer
        keyspace.put("k", "1", under: .existing("a"))
        keyspace.put("own", "1", under: .dedicated(milliseconds: 2_000))
        keyspace.put("gone", "1", under: .existing("a"))
        keyspace.delete("gone")
        let left = TimerCommand.RemainingTime(number: timer, milliseconds: 1_234)
        keyspace.apply(.coordinate(.timers(.elapsed(term: Term(1), [left]))))
        var restored = try keyspace.restored()
        #expect(restored.digest == keyspace.digest)
        #expect(restored.coordination.lastNumber == keyspace.coordination.lastNumber)
        #expect(restored.coordination.byteCount == keyspace.coordination.byteCount)
        #expect(restored.leases(limit: 9) == keyspace.leases(limit: 9))
        var remaining: [Int64] = []
        restored.coordination.forEachTimer { _, _, left in remaining.append(left) }
        #expect(remaining == [1_234, 2_000])
        restored.checkLeases()
        #expect(restored.takeNotifications().isEmpty)
        keyspace.fire([timer])
        restored.fire([timer])
        #expect(restored.digest == keyspace.digest && restored.text() == "k=1 own=1")
        // The lease that caused a deletion survives a checkpoint too.
        #expect(try restored.restored().digest == restored.digest)
        keyspace.grant("b")
        restored.grant("b")
        #expect(restored.digest == keyspace.digest, "the numbers go on")
    }

    @Test func `many coordination rows span several checkpoint blocks`() throws {
        var keyspace = Keyspace()
        let meta = String(repeating: "m", count: 4_000)
        for number in 0..<300 {
            keyspace.lease(GrantLease(LeaseSettings(id: "lease\(number)", timeToLive: 1_000, meta: meta)))
            keyspace.put("key\(number)", "v", under: .existing("lease\(number)"))
        }
        var writer = CheckpointWriter(keyspace, cluster: ClusterID(1))
        var kinds: [UInt8] = []
        while let chunk = writer.next() {
            if kinds.isEmpty { kinds.append(1) } else { kinds.append(chunk[4]) }
        }
        #expect(kinds.count { $0 == CheckpointFormat.Kind.rows.rawValue } > 4)
        let restored = try keyspace.restored(inChunksOf: 65_536)
        #expect(restored.digest == keyspace.digest)
        restored.checkLeases()
    }

    @Test func `every part of the lease state affects the digest`() {
        var plain = Keyspace()
        plain.grant("a")
        plain.put("k", "1", under: .existing("a"))
        var digests: Set<UInt64> = [plain.digest]
        var other = plain
        other.coordination.lastNumber += 1
        digests.insert(other.digest)
        other = plain
        other.coordination.recordRemaining([.init(number: plain.lease("a")?.timer ?? 0, milliseconds: 3)])
        digests.insert(other.digest)
        other = plain
        other.coordination.remove(RowKey(.leasedKey, "a", Array("k".utf8)))
        digests.insert(other.digest)
        other = Keyspace()
        other.grant("a")
        other.put("k", "1")
        digests.insert(other.digest)
        #expect(digests.count == 5)
    }
}

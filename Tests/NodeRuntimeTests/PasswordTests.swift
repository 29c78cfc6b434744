import Platform
import Primitives
import Security
import Store
import Testing

@testable import NodeRuntime
@testable import NodeServices

@Suite struct `Passwords` {
    private static func bytes(_ text: String) -> Redacted { Redacted(Array(text.utf8)) }

    /// RFC 7914, section 12.
    @Test func `a check that was shed does not count as a wrong password`() {
        let cache = PasswordCache()
        for ticket in 0...UInt64(PasswordCache.maxFailures) {
            #expect(
                cache.beginAttempt("ann", Self.bytes("right"), nil, from: "a", ticket: ticket, at: .zero)
                    == .new)
            #expect(cache.finishCheck(ticket, isCorrect: nil, at: .zero) == [ticket])
        }
    }

    @Test func `scrypt and SHA-256 match the standard test vectors`() {
        let hash = Crypto.scrypt(
            Array("pleaseletmein".utf8), salt: Array("SodiumChloride".utf8), cost: 14, blocks: 8, lanes: 1,
            count: 64)
        #expect(hash?.prefix(8).elementsEqual([0x70, 0x23, 0xbd, 0xcb, 0x3a, 0xfd, 0x73, 0x48]) == true)
        #expect(Crypto.digest([]).prefix(4).elementsEqual([0xe3, 0xb0, 0xc4, 0x42]))
        #expect(Crypto.random(16) != Crypto.random(16))
        #expect(
            Crypto.constantTimeEquals([1, 2], [1, 2]) && !Crypto.constantTimeEquals([1, 2], [1, 3])
                && !Crypto.constantTimeEquals([1], []))
    }

    @Test func `a password verifies against its hash, which encodes the scrypt parameters`() throws {
        let made = PasswordJob(password: Self.bytes("correct horse"), storedHash: nil).result()
        let text = String(decoding: try #require(made.hash).bytes, as: UTF8.self)
        #expect(text.hasPrefix("scrypt:14:8:5:"))
        let form = try #require(PasswordHash(text))
        #expect(form.text == text)
        func isValid(_ password: String) -> Bool {
            PasswordJob(password: Self.bytes(password), storedHash: form).result()
                .succeeded
        }
        #expect(isValid("correct horse"))
        #expect(!isValid("correct horsf"))
        #expect(!isValid(""))
    }

    @Test(arguments: [
        "", "scrypt:14:8:5:00", "scrypt:25:8:1:0011223344556677:", "scrypt:14:8:5:0011223344556677:00",
        "scrypt:17:16:16:0011223344556677:" + String(repeating: "00", count: 32),
        "scrypt:14:8:5:001122334455667G:" + String(repeating: "00", count: 32),
    ])
    func `a malformed or excessively expensive password hash is rejected`(_ text: String) {
        #expect(PasswordHash(text) == nil)
    }

    @Test func `a stored hash that needs too much memory fails verification with a warning`() {
        var form = PasswordHash(
            salt: [UInt8](repeating: 0, count: 16), hash: [UInt8](repeating: 0, count: 32))
        #expect(!form.isCostly && form.memoryBytes == PasswordHash.maxMemory(within: 64 << 20))
        (form.cost, form.blockSize, form.parallelism) = (17, 16, 1)
        #expect(form.isCostly)
        let result = PasswordJob(password: Self.bytes("x"), storedHash: form).result(maxMemory: 16 << 20)
        #expect(!result.succeeded && result.warning?.contains("256 MiB") == true)
    }

    @Test func `a verified password is cached for one minute after its last use`() {
        let known = PasswordCache()
        let (now, form) = (Instant.zero + .seconds(100), Self.bytes("form"))
        func show(_ password: String, _ ticket: UInt64, _ form: Redacted? = form)
            -> PasswordCache.AttemptStatus
        {
            known.beginAttempt("zoe", Self.bytes(password), form, from: "", ticket: ticket, at: now)
        }
        #expect(show("a", 1) == .new)
        #expect(show("a", 2) == .inProgress)
        #expect(known.finishCheck(1, isCorrect: true, at: now) == [1, 2])
        #expect(known.verified.contains("zoe", Self.bytes("a"), form, at: now + .seconds(59)))
        #expect(known.verified.contains("zoe", Self.bytes("a"), form, at: now + .seconds(118)))
        #expect(!known.verified.contains("zoe", Self.bytes("a"), form, at: now + .seconds(178)))
        #expect(!known.verified.contains("zoe", Self.bytes("b"), form, at: now))
        // The password has been changed since.
        #expect(!known.verified.contains("zoe", Self.bytes("a"), Self.bytes("other"), at: now))
        #expect(show("a", 3) == .verified)
    }

    @Test func `a user gets ten failed attempts a minute, counting checks in progress`() {
        let known = PasswordCache()
        var now = Instant.zero + .seconds(100)
        func show(_ number: Int, by user: String = "zoe") -> PasswordCache.AttemptStatus {
            known.beginAttempt(
                user, Self.bytes("\(number)"), nil, from: "", ticket: UInt64(number), at: now)
        }
        for number in 1...10 { #expect(show(number) == .new) }
        #expect(show(11) == .rateLimited)
        #expect(show(12, by: "alice") == .new)
        // One of the attempts was correct.
        _ = known.finishCheck(10, isCorrect: true, at: now)
        #expect(show(13) == .new)
        for number in 1...9 { _ = known.finishCheck(UInt64(number), isCorrect: false, at: now) }
        #expect(show(14) == .rateLimited)
        now = now + .seconds(60)
        #expect(show(15) == .new)
    }
}

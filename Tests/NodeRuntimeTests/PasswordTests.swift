import Cryptography
import Platform
import Primitives
import Store
import Testing

@testable import NodeRuntime

@Suite struct `Passwords` {
    private static func bytes(_ text: String) -> Sealed { Sealed(Array(text.utf8)) }

    /// RFC 7914, section 12.
    @Test func `are hashed as the standard says`() {
        let hash = Secret.scrypt(
            Array("pleaseletmein".utf8), salt: Array("SodiumChloride".utf8), cost: 14, blocks: 8, lanes: 1,
            count: 64)
        #expect(hash?.prefix(8).elementsEqual([0x70, 0x23, 0xbd, 0xcb, 0x3a, 0xfd, 0x73, 0x48]) == true)
        #expect(Secret.digest([]).prefix(4).elementsEqual([0xe3, 0xb0, 0xc4, 0x42]))
        #expect(Secret.random(16) != Secret.random(16))
        #expect(
            Secret.isSame([1, 2], [1, 2]) && !Secret.isSame([1, 2], [1, 3]) && !Secret.isSame([1], []))
    }

    @Test func `are recognised by their hashes, whose text says how they are made`() throws {
        let made = PasswordLoop.result(
            of: PasswordJob(ticket: 1, password: Self.bytes("correct horse"), form: nil))
        let text = String(decoding: try #require(made.hash).bytes, as: UTF8.self)
        #expect(text.hasPrefix("scrypt:14:8:5:"))
        let form = try #require(PasswordForm(text))
        #expect(form.text == text)
        func isRight(_ password: String) -> Bool {
            PasswordLoop.result(of: PasswordJob(ticket: 1, password: Self.bytes(password), form: form))
                .isRight
        }
        #expect(isRight("correct horse"))
        #expect(!isRight("correct horsf"))
        #expect(!isRight(""))
    }

    @Test(arguments: [
        "", "scrypt:14:8:5:00", "scrypt:25:8:1:0011223344556677:", "scrypt:14:8:5:0011223344556677:00",
        "scrypt:17:16:16:0011223344556677:" + String(repeating: "00", count: 32),
        "scrypt:14:8:5:001122334455667G:" + String(repeating: "00", count: 32),
    ])
    func `are never checked against what would take for ever, or is no hash`(_ text: String) {
        #expect(PasswordForm(text) == nil)
    }

    @Test func `are not checked against a stored hash that takes too much memory`() {
        var form = PasswordForm(
            salt: [UInt8](repeating: 0, count: 16), hash: [UInt8](repeating: 0, count: 32))
        #expect(!form.isCostly && form.memoryBytes == PasswordForm.maxMemory(within: 64 << 20))
        (form.cost, form.blocks, form.lanes) = (17, 16, 1)
        #expect(form.isCostly)
        let result = PasswordLoop.result(
            of: PasswordJob(ticket: 1, password: Self.bytes("x"), form: form), maxMemory: 16 << 20)
        #expect(!result.isRight && result.warning?.contains("256 MiB") == true)
    }

    @Test func `that were right are remembered for a minute`() {
        var known = KnownPasswords()
        let (now, form) = (Instant.zero + .seconds(100), Self.bytes("form"))
        func show(_ password: String, _ ticket: UInt64, _ form: Sealed? = form) -> KnownPasswords.Standing {
            known.show("zoe", Self.bytes(password), form, from: "", ticket: ticket, at: now)
        }
        #expect(show("a", 1) == .new)
        #expect(show("a", 2) == .underWay)
        #expect(known.end(1, isRight: true, at: now) == [1, 2])
        #expect(known.isRight("zoe", Self.bytes("a"), form, at: now + .seconds(59)))
        #expect(!known.isRight("zoe", Self.bytes("a"), form, at: now + .seconds(60)))
        #expect(!known.isRight("zoe", Self.bytes("b"), form, at: now))
        // The password has been changed since.
        #expect(!known.isRight("zoe", Self.bytes("a"), Self.bytes("other"), at: now))
        #expect(show("a", 3) == .right)
    }

    @Test func `that are wrong are taken ten times a minute for a user, and count while they are checked`() {
        var known = KnownPasswords()
        var now = Instant.zero + .seconds(100)
        func show(_ number: Int, by user: String = "zoe") -> KnownPasswords.Standing {
            known.show(
                user, Self.bytes("\(number)"), nil, from: "", ticket: UInt64(number), at: now)
        }
        for number in 1...10 { #expect(show(number) == .new) }
        #expect(show(11) == .tooMany)
        #expect(show(12, by: "alice") == .new)
        // One of the attempts was correct.
        _ = known.end(10, isRight: true, at: now)
        #expect(show(13) == .new)
        for number in 1...9 { _ = known.end(UInt64(number), isRight: false, at: now) }
        #expect(show(14) == .tooMany)
        now = now + .seconds(60)
        #expect(show(15) == .new)
    }
}

import Security
import Testing

/// Key pairs from `age-keygen`.
enum AgeTestKeys {
    static let firstPublic: String = "age1z349zldth4f4tmkqm0vqvheq3908exm0elxj7g8ry8k4795ukvpswtphmc"
    static let firstSecret: String =
        "AGE-SECRET-KEY-1VN9VFPQNEH5ZGZTUKZ4FF2F4QNN2QZG8W9U63V2R3J5FFNTTKFHS7VCL6C"
    static let secondPublic: String = "age1w6d9n9aa6tmzxz0g22xyx80a9vm8afnge8qd52fmf4vef7ct2casjdhuaz"
    static let secondSecret: String =
        "AGE-SECRET-KEY-1CNJ8Z5Z3HXU8T0H4Q6Q9SHC30FGPUVM4EQLCEAZ3069K8GW5K0MSSDTLXQ"

    static func decrypt(_ file: [UInt8], with secret: String = firstSecret, step: Int = 50_000)
        throws(AgeError) -> [UInt8]
    {
        var decryptor: AgeDecryptor = AgeDecryptor(
            identities: try AgeIdentity.parse(file: Array(secret.utf8)))
        var output: [UInt8] = []
        for start in stride(from: 0, to: file.count, by: step) {
            output += try decryptor.update(Array(file[start...].prefix(step)))
        }
        return output + (try decryptor.finish())
    }
}

@Suite struct AgeTests {
    private static let chunk: Int = 64 << 10

    private func encrypt(_ plaintext: [UInt8], for keys: [String] = [AgeTestKeys.firstPublic]) throws
        -> [UInt8]
    {
        var encryptor: AgeEncryptor = AgeEncryptor(recipients: try keys.map { try AgeRecipient($0) })
        return encryptor.update(Array(plaintext.prefix(7))) + encryptor.update(Array(plaintext.dropFirst(7)))
            + encryptor.finish()
    }

    @Test(arguments: [AgeTestKeys.firstSecret, AgeTestKeys.secondSecret])
    func `a file from age 1.1.1 is decrypted byte by byte`(secret: String) throws {
        let header: String = """
            age-encryption.org/v1
            -> X25519 Ud59TsnhsQWESBZGkYBwbt15t+IfuEtX1AvrfdG66ns
            q4g0KC6GsviGDxc+oLGiPQRm1/j9ep5O17iwquKq1CA
            -> X25519 jmAJqKhAmXBpWcO3iME9M9Uzo0wG+pccCZaoI9ZA8VI
            LSDb3q8e8o4sHoPah8OF1JAcpCAno2HAIHZPedvfnXo
            --- kCuH1s+QNc1ce5M2rUV9WSYfpww9u/TgOm5aYKTPHNA

            """
        let payload: [UInt8] = [
            0xa5, 0x2d, 0xda, 0x1d, 0x66, 0xa1, 0x7e, 0xff, 0x86, 0xcc, 0x8b, 0x4, 0xca, 0x9f, 0x21, 0x4e,
            0xba, 0x15, 0xf8, 0x9c, 0xeb, 0xbc, 0x9b, 0x24, 0x5e, 0x9a, 0x86, 0xe0, 0xc1, 0x30, 0x29, 0xfc,
            0xe, 0x84, 0x85, 0x4d, 0x84, 0xa6, 0x69, 0x5f, 0xc4, 0x6e, 0x64, 0x7f, 0x71, 0xe9, 0x55,
        ]
        let file: [UInt8] = Array(header.utf8) + payload
        #expect(AgeDecryptor.isEncrypted(Array(file.prefix(AgeDecryptor.prefixBytes))))
        #expect(try AgeTestKeys.decrypt(file, with: secret, step: 1) == Array("hello from age\n".utf8))
    }

    @Test(arguments: [0, 1, chunk - 1, chunk, chunk + 1, 3 * chunk])
    func `every recipient can decrypt`(size: Int) throws {
        let plaintext: [UInt8] = Crypto.random(size)
        let file: [UInt8] = try encrypt(plaintext, for: [AgeTestKeys.firstPublic, AgeTestKeys.secondPublic])
        #expect(try AgeTestKeys.decrypt(file) == plaintext)
        #expect(try AgeTestKeys.decrypt(file, with: AgeTestKeys.secondSecret) == plaintext)
    }

    @Test func `a wrong key, a cut and any changed byte are rejected`() throws {
        let large: [UInt8] = try encrypt(Crypto.random(2 * Self.chunk))
        #expect(throws: AgeError.noMatchingIdentity) {
            try AgeTestKeys.decrypt(large, with: AgeTestKeys.secondSecret)
        }
        #expect(throws: AgeError.truncated) { try AgeTestKeys.decrypt(large.dropLast(Self.chunk + 16)) }
        #expect(throws: AgeError.self) { try AgeTestKeys.decrypt(large + [0]) }
        let file: [UInt8] = try encrypt([1, 2, 3])
        for index in file.indices {
            var changed: [UInt8] = file
            changed[index] ^= 1
            #expect(throws: AgeError.self) { try AgeTestKeys.decrypt(changed) }
            #expect(throws: AgeError.self) { try AgeTestKeys.decrypt(Array(file[..<index])) }
        }
    }

    @Test(arguments: [
        ("-----BEGIN AGE ENCRYPTED FILE-----\n", "armor"),
        ("age-encryption.org/v1\n-> scrypt AAAA 18\nAAAA\n--- AAAA\n", "passphrase"),
        ("age-encryption.org/v1\n-> ssh-ed25519 AAAA AAAA\nAAAA\n--- AAAA\n", "SSH"),
        ("age-encryption.org/v2\n--- AAAA\n", "version"),
    ])
    func `unsupported files are named`(file: String, cause: String) {
        #expect(AgeDecryptor.isEncrypted(Array(file.utf8)))
        let error: AgeError? = #expect(throws: AgeError.self) { try AgeTestKeys.decrypt(Array(file.utf8)) }
        #expect(error?.description.contains(cause) == true)
    }

    @Test func `key files may have comments, Windows line endings, a byte order mark and UTF-16`() throws {
        let text: String =
            "\u{feff}# keys\r\n\r\n \(AgeTestKeys.firstPublic) # Ann\r\n\(AgeTestKeys.secondPublic)"
        let expected: [AgeRecipient] = try [
            AgeRecipient(AgeTestKeys.firstPublic), AgeRecipient(AgeTestKeys.secondPublic),
        ]
        #expect(try AgeRecipient.parse(file: Array(text.utf8)) == expected)
        #expect(
            try AgeRecipient.parse(file: text.utf16.flatMap { [UInt8($0 & 255), UInt8($0 >> 8)] }) == expected
        )
        #expect(
            try AgeRecipient.parse(file: text.utf16.flatMap { [UInt8($0 >> 8), UInt8($0 & 255)] }) == expected
        )
    }

    @Test(arguments: [
        (AgeTestKeys.firstSecret, "line 3: this is a secret key"), ("ssh-ed25519 AAAAC3Nz", "SSH"),
        (String(AgeTestKeys.firstPublic.dropLast()), "checksum"), ("Ann's key", "begins with age1"),
        ("# none yet", "no key"),
    ])
    func `a bad recipient is named but not repeated`(line: String, cause: String) {
        let error: AgeError? = #expect(throws: AgeError.self) {
            try AgeRecipient.parse(file: Array("\n#\n\(line)".utf8))
        }
        #expect(error?.description.contains(cause) == true)
        #expect(error?.description.contains(line.suffix(8)) == false)
    }

    @Test func `a public key is no identity`() {
        let error: AgeError? = #expect(throws: AgeError.self) {
            try AgeIdentity.parse(file: Array(AgeTestKeys.firstPublic.utf8))
        }
        #expect(error?.description.contains("this is a public key") == true)
    }
}

package import Security

/// Encrypts every file that is written to another destination. The files keep their names.
package final class EncryptedDestination: BackupDestination {
    private final class EncryptedUpload: BackupUpload {
        private let upload: any BackupUpload
        private var encryptor: AgeEncryptor

        init(_ upload: any BackupUpload, for recipients: [AgeRecipient]) {
            self.upload = upload
            encryptor = AgeEncryptor(recipients: recipients)
        }

        func expect(bytes: Int) { upload.expect(bytes: bytes) }

        func append(_ chunk: [UInt8]) throws { try upload.append(encryptor.update(chunk)) }

        func finish() throws {
            try upload.append(encryptor.finish())
            try upload.finish()
        }
    }

    /// Encryption adds one byte to this many.
    private static let bytesPerAddedByte: Int = 4_096

    private let base: any BackupDestination
    private let recipients: [AgeRecipient]

    package init(_ base: any BackupDestination, for recipients: [AgeRecipient]) {
        self.base = base
        self.recipients = recipients
    }

    package func create(_ name: String) throws -> any BackupUpload {
        EncryptedUpload(try base.create(name), for: recipients)
    }

    /// The free space for plaintext.
    package var freeBytes: Int? { base.freeBytes.map { $0 - $0 / Self.bytesPerAddedByte } }

    package func list() throws -> [String] { try base.list() }
    package func remove(_ name: String) throws { try base.remove(name) }
    package func removeUnfinished(where isSelected: (String) -> Bool) {
        base.removeUnfinished(where: isSelected)
    }
    package func restrictPermissions() { base.restrictPermissions() }
    package func size(of name: String) -> Int { base.size(of: name) }
}

import Platform
import Testing

@testable import Storage

@Suite struct BackupDirectoryTests {
    @Test(arguments: ["s3:/bucket", "S3:bucket", "https:/host/bucket"])
    func `a mistyped URL is no directory`(text: String) throws {
        let error = #expect(throws: BackupError.self) { _ = try BackupTarget(text) { _ in nil } }
        #expect(error?.description.contains("s3://bucket/prefix") == true)
        let directory = try BackupTarget("./" + text) { _ in nil }
        #expect(!directory.isBucket)
    }

    @Test func `overlapping uploads of one name survive each other and the cleanup`() throws {
        let directory = try TemporaryDirectory()
        let destination = try BackupDirectory(directory.path)
        _ = try Files.open(directory.path + "/abandoned.part.part", .create)
        let uploads = [try destination.create("backup"), try destination.create("backup")]
        for upload in uploads { try upload.append([1, 2, 3]) }
        destination.removeUnfinished { ["abandoned", "backup"].contains($0) }
        for upload in uploads { try upload.finish() }
        #expect(try destination.list() == ["backup"])
        #expect(destination.size(of: "backup") == 3)
        withExtendedLifetime(directory) {}
    }
}

import Glibc
import Migration
import Platform
import Testing
import WAL

@testable import Backups
@testable import Storage

@Suite struct FilePermissionTests {
    private let directory: TemporaryDirectory

    init() throws { directory = try TemporaryDirectory() }

    private func mode(_ name: String) -> mode_t {
        var status = stat()
        return stat("\(directory.path)/\(name)", &status) == 0 ? status.st_mode & 0o7777 : 0
    }

    /// Creates entries as an earlier release did. The name of a directory ends with a slash.
    private func createOpen(_ names: String...) throws {
        for name in names {
            let path = "\(directory.path)/\(name)"
            if name.hasSuffix("/") {
                try Files.createDirectory(path)
            } else {
                _ = try Files.open(path, .create)
            }
            chmod(path, name.hasSuffix("/") ? 0o755 : 0o644)
        }
    }

    @Test func `new files and directories are accessible only to the owner`() throws {
        let disk = PosixDisk()
        try disk.createDirectory(directory.path + "/d")
        disk.close(try disk.create(directory.path + "/d/f"))
        disk.close(try disk.lock(directory.path + "/d/lock"))
        #expect(["d", "d/f", "d/lock"].map(mode) == [0o700, 0o600, 0o600])
    }

    @Test func `the group may read in a set-group-ID directory`() {
        chmod(directory.path, 0o2775)
        #expect(FilePermissions.forFile(at: directory.path + "/f") == 0o640)
        #expect(FilePermissions.forDirectory(at: directory.path + "/d/") == 0o750)
    }

    @Test func `an earlier release's data loses world access but keeps group access`() throws {
        try createOpen("/", "identity", "log/", "log/1.log", "checkpoints/", "checkpoints/c", "lost+found/")
        chmod(directory.path + "/log", 0o2775)
        #expect(restrictDataDirectory(directory.path) == nil)
        let modes = ["", "identity", "log", "log/1.log", "checkpoints", "checkpoints/c"].map(mode)
        #expect(modes == [0o750, 0o640, 0o2770, 0o640, 0o750, 0o640])
    }

    @Test func `a directory shared with unrelated files keeps its permissions`() throws {
        try createOpen("/", "identity", "log/", "index.html")
        #expect(restrictDataDirectory(directory.path) == nil)
        #expect(["", "index.html", "identity", "log"].map(mode) == [0o755, 0o644, 0o640, 0o750])
    }

    @Test func `an unrelated or sticky directory keeps its permissions`() throws {
        try createOpen("var/", "var/log/", "tmp/")
        chmod(directory.path + "/tmp", 0o1777)
        for name in ["var", "tmp", "missing"] {
            #expect(restrictDataDirectory("\(directory.path)/\(name)") == nil)
        }
        #expect(["var", "var/log", "tmp"].map(mode) == [0o755, 0o755, 0o1777])
    }

    @Test func `an earlier release's scheduled backups lose world access`() throws {
        try createOpen("a.parley", "a.changes", "README")
        try BackupDirectory(directory.path).restrictPermissions()
        #expect(["a.parley", "a.changes", "README"].map(mode) == [0o640, 0o640, 0o644])
    }
}

import CLISupport
import Glibc
import Linearizability
import Platform
import Primitives

/// A history file.
struct CheckFile: ~Copyable {
    /// The maximum file size. A larger history would not fit in the memory of most machines.
    private static let limit = 2 << 30

    let path: String
    private let descriptor: Descriptor

    /// Creates or opens the file up front, so that an unwritable path fails before the check runs.
    init(_ path: String) throws(CommandFailure) {
        self.path = path
        do throws(SystemError) {
            descriptor = try Files.open(path, .createOrUpdate)
        } catch {
            throw .usage("--out: cannot write \(path): \(error.reason)")
        }
    }

    /// Replaces the file's contents, and returns the error if that fails.
    func write(_ history: History) -> SystemError? {
        do throws(SystemError) {
            try descriptor.resize(to: 0)
            try descriptor.write(history.encode(), at: 0)
            return nil
        } catch {
            return error
        }
    }

    /// Returns a timestamped file name.
    static func name(at time: WallTime) -> String {
        "parley-check-" + time.rfc3339.filter { $0.isLetter || $0.isNumber } + ".jsonl"
    }

    /// Reads a history. An unreadable or invalid file is a usage error.
    static func read(_ path: String) throws(CommandFailure) -> History {
        var bytes: [UInt8]?
        do throws(SystemError) {
            let file = try Files.open(path, .read)
            bytes = try Terminal.readAll(file.number, limit: limit)
        } catch {
            throw .usage("--history: cannot read \(path): \(error.reason)")
        }
        guard let bytes else { throw .usage("--history: \(path) is larger than \(limit >> 30) GiB") }
        do throws(HistoryError) {
            return try History(parsing: bytes)
        } catch {
            throw .usage("--history: \(path) is not a history file: \(error)")
        }
    }
}

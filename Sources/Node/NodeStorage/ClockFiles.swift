import Platform
package import Primitives
import Synchronization
package import Workers

/// Stores the high-water marks of a node's logical clocks in the files `clocks.0` to `clocks.2`.
///
/// The valid record with the highest generation counts. Three files let a worker and the event loop write at
/// the same time without a lock, while a torn write leaves the last record intact.
///
/// `clocks.recent` is never synced, so it counts only until the machine restarts.
package final class ClockFiles<Marks: Sendable> {
    private final class BackgroundWrite: Sendable {
        let state: Atomic<WriteState> = Atomic(.queued)

        /// Returns false if the write has already been started or cancelled.
        func leaveQueue(for next: WriteState) -> Bool {
            state.compareExchange(expected: .queued, desired: next, ordering: .sequentiallyConsistent)
                .exchanged
        }
    }

    private struct Record: Sendable {
        let generation: UInt64
        let slot: Int
        let marks: Marks
    }

    private let directory: String
    private let pool: WorkerPool
    private let encode: @Sendable (Marks, inout ByteWriter) -> Void
    private let bootID: [UInt8]? = try? Files.open("/proc/sys/kernel/random/boot_id", .read)
        .read(at: 0, count: 36)
    private var generation: UInt64 = 0
    private var stored: Record?
    private var pending: (record: Record, write: BackgroundWrite)?
    /// The marks of the last write, which may not have finished.
    package private(set) var latest: Marks?

    /// The last argument of an earlier process's ``writeRecent(_:)``, unless the machine has restarted since.
    package private(set) var recent: Marks?

    /// Reads the files. Missing and damaged ones are ignored.
    package init(
        in directory: String, pool: WorkerPool, encode: @escaping @Sendable (Marks, inout ByteWriter) -> Void,
        decode: (inout ByteReader) throws -> Marks
    ) {
        (self.directory, self.pool, self.encode) = (directory, pool, encode)
        for slot in slots {
            let record: Record? = file(slot).read(upTo: maxRecordBytes) {
                Record(generation: try $0.varint(), slot: slot, marks: try decode(&$0))
            }
            if let record, record.generation > generation {
                (stored, generation) = (record, record.generation)
            }
        }
        recent = recentFile.read(upTo: maxRecordBytes) { reader -> Marks? in
            try Array(reader.sized()) == bootID && bootID != [] ? try decode(&reader) : nil
        }.flatMap { $0 }
    }

    /// Writes values to the page cache, where they survive a crash of the process.
    package func writeRecent(_ values: Marks) {
        try? recentFile.write(isDurable: false) { writer in
            writer.sized(bootID ?? [])
            encode(values, &writer)
        }
    }

    /// Returns the marks that are on disk.
    package func durable() -> Marks? {
        if let (record, write) = pending {
            let state: WriteState = write.state.load(ordering: .sequentiallyConsistent)
            if state == .written, record.generation > stored?.generation ?? 0 { stored = record }
            if state == .written || state == .failed { pending = nil }
        }
        return stored?.marks
    }

    /// Writes marks and waits for the disk. After an error they count as durable, so that a full disk is not
    /// tried again for every event.
    package func write(_ marks: Marks) throws {
        let record: Record = nextRecord(marks)
        stored = record
        try file(record.slot).write(isDurable: true) { writer in
            writer.varint(record.generation)
            encode(marks, &writer)
        }
    }

    /// Has a worker write marks, unless it is still busy with earlier ones.
    package func writeInBackground(_ marks: @autoclosure () -> Marks) {
        guard pending == nil else { return }
        let (record, write): (Record, BackgroundWrite) = (nextRecord(marks()), BackgroundWrite())
        pending = (record, write)
        pool.run { [file = file(record.slot), encode] in
            guard write.leaveQueue(for: .writing) else { return }
            let result: Void? = try? file.write(isDurable: true) { writer in
                writer.varint(record.generation)
                encode(record.marks, &writer)
            }
            write.state.store(result == nil ? .failed : .written, ordering: .sequentiallyConsistent)
        }
    }

    /// Cancels the background write or waits for it, so that it cannot overwrite a successor's record.
    package func finishBackgroundWrite() {
        guard let write = pending?.write else { return }
        _ = write.leaveQueue(for: .failed)
        while write.state.load(ordering: .sequentiallyConsistent) == .writing {
            CurrentThread.sleep(for: .milliseconds(1))
        }
        _ = durable()
    }

    private func nextRecord(_ marks: Marks) -> Record {
        generation += 1
        latest = marks
        let slot: Int = slots.first { $0 != stored?.slot && $0 != pending?.record.slot } ?? 0
        return Record(generation: generation, slot: slot, marks: marks)
    }

    private var recentFile: RecordFile { RecordFile(directory: directory, name: "clocks.recent") }

    private func file(_ slot: Int) -> RecordFile { RecordFile(directory: directory, name: "clocks.\(slot)") }
}

private enum WriteState: UInt8, AtomicRepresentable {
    case queued, writing, written, failed
}

private let slots: Range<Int> = 0..<3
private let maxRecordBytes: Int = 1 << 20

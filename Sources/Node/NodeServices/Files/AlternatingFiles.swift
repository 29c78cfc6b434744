package import Platform
package import Primitives
import Storage
import Synchronization

/// Stores a value in the files `NAME.0` and `NAME.1`, in turns.
///
/// The valid record with the higher generation counts, so a torn write leaves the last one intact.
package final class AlternatingFiles<Value: Sendable> {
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
        let value: Value
    }

    private let name: String
    private let directory: String
    private let pool: WorkerPool
    private let encode: @Sendable (Value, inout ByteWriter) -> Void
    private var stored: Record?
    private var pending: (record: Record, write: BackgroundWrite)?
    /// Whether the last write has failed.
    package private(set) var hasFailed: Bool = false

    /// Reads the files. Missing and damaged ones are ignored.
    package init(
        _ name: String, in directory: String, pool: WorkerPool,
        encode: @escaping @Sendable (Value, inout ByteWriter) -> Void,
        decode: (inout ByteReader) throws -> Value
    ) {
        (self.name, self.directory, self.pool, self.encode) = (name, directory, pool, encode)
        for generation: UInt64 in 0...1 {
            let record: Record? = file(for: generation).read(upTo: maxRecordBytes) {
                Record(generation: try $0.varint(), value: try decode(&$0))
            }
            if let record, record.generation > stored?.generation ?? 0 { stored = record }
        }
    }

    /// Returns the value that is on disk.
    package func durable() -> Value? {
        if let (record, write) = pending {
            let state: WriteState = write.state.load(ordering: .sequentiallyConsistent)
            if state == .written { stored = record }
            if state == .written || state == .failed { (pending, hasFailed) = (nil, state == .failed) }
        }
        return stored?.value
    }

    package var isWriting: Bool {
        _ = durable()
        return pending != nil
    }

    /// Writes a value and waits for the disk, which no running event loop may do.
    package func write(_ value: Value) throws {
        // An unfinished write could overwrite this record, or that of the next process.
        if let write = pending?.write, !write.leaveQueue(for: .failed) {
            while write.state.load(ordering: .sequentiallyConsistent) == .writing {
                CurrentThread.sleep(for: .milliseconds(1))
            }
        }
        _ = durable()
        let record: Record = nextRecord(value)
        try writer(of: record)()
        stored = record
    }

    /// Has a worker write a value, unless it is still busy with an earlier one.
    package func writeInBackground(_ value: @autoclosure () -> Value) {
        guard pending == nil else { return }
        let (record, write): (Record, BackgroundWrite) = (nextRecord(value()), BackgroundWrite())
        pending = (record, write)
        pool.run { [perform = writer(of: record)] in
            guard write.leaveQueue(for: .writing) else { return }
            write.state.store((try? perform()) == nil ? .failed : .written, ordering: .sequentiallyConsistent)
        }
    }

    private func writer(of record: Record) -> @Sendable () throws -> Void {
        { [file = file(for: record.generation), encode] in
            try file.write(isDurable: true) { writer in
                writer.varint(record.generation)
                encode(record.value, &writer)
            }
        }
    }

    private func nextRecord(_ value: Value) -> Record {
        Record(generation: (stored?.generation ?? 0) + 1, value: value)
    }

    private func file(for generation: UInt64) -> RecordFile {
        RecordFile(directory: directory, name: "\(name).\(generation % 2)")
    }
}

private enum WriteState: UInt8, AtomicRepresentable {
    case queued, writing, written, failed
}

private let maxRecordBytes: Int = 64 << 20

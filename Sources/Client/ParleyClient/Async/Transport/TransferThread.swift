import Curl
import Glibc
import Primitives
import Synchronization

/// The thread that runs the transfers of all async clients. It starts with the first request.
///
/// It also runs renewals, because the application may occupy every thread of Swift's cooperative pool.
final class TransferThread: TaskExecutor {
    typealias Sleeper = CheckedContinuation<Void, Never>
    typealias Reader = CheckedContinuation<(part: MultiHandle.Part, isLast: Bool), any Error>

    enum Command {
        case start(CurlRequest, ClientFiles)
        /// Resumes the reader with the next part of the response, or with a timeout error.
        case read(Reader, until: ContinuousClock.Instant)
        case sleep(Sleeper, until: ContinuousClock.Instant)
        case cancel
    }

    static let shared = TransferThread()

    // Other threads call only `wake()`, which libcurl allows.
    nonisolated(unsafe) private let multi = PollingMultiHandle()
    /// Holds at most one command of each kind per transfer.
    private let commands = Mutex<[(id: Int, command: Command)]>([])
    /// Holds at most one job per task.
    private let jobs: Mutex<[UnownedJob]> = Mutex([])
    private let lastID = Atomic(0)

    private init() {
        // The new thread inherits this mask, so that it never takes the application's signals.
        var (all, previous, thread) = (sigset_t(), sigset_t(), pthread_t())
        sigfillset(&all)
        pthread_sigmask(SIG_SETMASK, &all, &previous)
        let code = pthread_create(&thread, nil, { _ in TransferThread.shared.run() }, nil)
        pthread_sigmask(SIG_SETMASK, &previous, nil)
        precondition(code == 0, "cannot start the client's thread: \(String(cString: strerror(code)))")
    }

    func makeID() -> Int { lastID.add(1, ordering: .relaxed).newValue }

    func submit(_ command: Command, for id: Int) {
        commands.withLock { $0.append((id, command)) }
        multi.wake()
    }

    func enqueue(_ job: consuming ExecutorJob) {
        let job: UnownedJob = UnownedJob(job)
        jobs.withLock { $0.append(job) }
        multi.wake()
    }

    /// Unlike `Task.sleep`, this needs no thread of the cooperative pool to wake up.
    func sleep(until deadline: ContinuousClock.Instant) async throws {
        let id: Int = makeID()
        await withTaskCancellationHandler {
            await withCheckedContinuation { (sleeper: Sleeper) in
                submit(.sleep(sleeper, until: deadline), for: id)
                // An earlier cancellation found no sleeper.
                if Task.isCancelled { submit(.cancel, for: id) }
            }
        } onCancel: {
            submit(.cancel, for: id)
        }
        try Task.checkCancellation()
    }

    private func run() -> Never {
        var sleepers: [Int: (Sleeper, ContinuousClock.Instant)] = [:]
        var transfers: [Int: PollingMultiHandle.Transfer] = [:]
        var readers: [Int: (Reader, ContinuousClock.Instant)] = [:]
        while true {
            for job in jobs.withLock({ exchange(&$0, with: []) }) {
                job.runSynchronously(on: asUnownedTaskExecutor())
            }
            for (id, command) in commands.withLock({ exchange(&$0, with: []) }) {
                switch command {
                case .start(let request, let files): transfers[id] = multi.start(request, files: files)
                case .read(let reader, let deadline): readers[id] = (reader, deadline)
                case .sleep(let sleeper, let deadline): sleepers[id] = (sleeper, deadline)
                case .cancel:
                    sleepers.removeValue(forKey: id)?.0.resume()
                    if let transfer = transfers.removeValue(forKey: id) { multi.remove(transfer) }
                }
            }
            let now = ContinuousClock.now
            var wait = Duration.seconds(60)
            for (id, (reader, deadline)) in readers {
                if resume(reader, from: transfers[id], isOverdue: deadline <= now) {
                    readers[id] = nil
                } else {
                    wait = min(wait, deadline - now)
                }
            }
            for (id, (sleeper, deadline)) in sleepers {
                if deadline <= now {
                    sleepers[id] = nil
                    sleeper.resume()
                } else {
                    wait = min(wait, deadline - now)
                }
            }
            multi.poll(milliseconds: Int32(wait.span.milliseconds) + 1)
        }
    }

    /// Returns false if the reader must keep waiting.
    private func resume(_ reader: Reader, from transfer: PollingMultiHandle.Transfer?, isOverdue: Bool)
        -> Bool
    {
        guard let transfer else {
            reader.resume(throwing: CancellationError())
            return true
        }
        switch (transfer.takePart(), transfer.result) {
        case (let part, .success?): reader.resume(returning: (part ?? MultiHandle.Part(), true))
        case (let part?, _): reader.resume(returning: (part, false))
        case (nil, .failure(let error)?): reader.resume(throwing: error)
        case (nil, nil):
            guard isOverdue else { return false }
            // Remove it now, so that a request that is reported as not sent is never sent.
            multi.remove(transfer)
            let reason = transfer.hasStarted ? "the node did not respond in time" : "connecting timed out"
            reader.resume(
                throwing: CurlError(kind: .timedOut, code: 0, reason: reason, reached: transfer.hasStarted))
        }
        return true
    }
}

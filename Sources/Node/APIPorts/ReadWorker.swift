import NodeServices
import Platform
import Primitives

/// Runs an API's slow reads on a thread of their own.
final class ReadWorker {
    private typealias Job = (number: UInt64, work: @Sendable () -> any Sendable)
    private static let maxJobs = 64

    /// A nil element stops the thread.
    private let jobs: Mailbox<Job?>
    let results: Mailbox<(number: UInt64, value: any Sendable)>
    private var thread: OwnedThread?
    private var completions: [UInt64: (any Sendable) -> Void] = [:]
    private var lastNumber: UInt64 = 0

    init(named name: String) throws(SystemError) {
        (jobs, results) = (try Mailbox(capacity: Self.maxJobs + 1), try Mailbox(capacity: Self.maxJobs))
        thread = try startThread(named: name, owning: (jobs, results)) { mailboxes in
            var batch: [Job?] = []
            while true {
                mailboxes.0.wait(until: .never, into: &batch)
                while !batch.isEmpty {
                    guard let job = batch.removeFirst() else { return }
                    mailboxes.1.deliver((job.number, job.work()))
                }
            }
        }
    }

    /// Returns false if too many jobs are queued.
    func submit<Value: Sendable>(
        _ work: @escaping @Sendable () -> Value, then completion: @escaping (Value) -> Void
    ) -> Bool {
        guard completions.count < Self.maxJobs else { return false }
        lastNumber += 1
        completions[lastNumber] = { if let value = $0 as? Value { completion(value) } }
        jobs.deliver((lastNumber, work))
        return true
    }

    func deliverResults() {
        var batch: [(number: UInt64, value: any Sendable)] = []
        results.drain(into: &batch)
        for (number, value) in batch { completions.removeValue(forKey: number)?(value) }
    }

    func stop() {
        jobs.deliver(nil)
        thread.take()?.join()
        completions = [:]
    }
}

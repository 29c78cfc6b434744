import Admission
import Store

/// Refuses each watch of a gRPC stream that has no valid token, and keeps the stream open, as etcd does.
///
/// jetcd logs in again only after that response. Status 16 closes its watcher for good, and status 14 would
/// make it resume twice.
final class UnauthenticatedWatches {
    /// jetcd abandons these streams without resetting them, and a connection has room for 4,096.
    static let maxStreams: Int = 2_048

    private let executor: CallExecutor
    private let streams: AnonymousStreams = AnonymousStreams(capacity: UnauthenticatedWatches.maxStreams)

    init(_ executor: CallExecutor) { self.executor = executor }

    func begin(_ call: EtcdCall, _ reason: EtcdError) {
        streams.add(call)
        call.onDenial?(call, reason)
        call.onInput = { [self] in refuseRequests(on: call, reason) }
        refuseRequests(on: call, reason)
    }

    private func refuseRequests(on call: EtcdCall, _ reason: EtcdError) {
        do throws(EtcdError) {
            while let request = try call.nextRequest() {
                guard call.hasCapacity else { throw reason }
                // Authentication was disabled, or this node has learnt of the token: a new stream will work.
                guard executor.admission.denial(of: call, []) != nil else { throw reason.retryable }
                guard try request.message(1, "create_request") != nil else { continue }
                WatchService.refuseWatch(on: call, executor.replica.header, WatchService.reason(reason))
            }
        } catch { call.finish(error) }
    }

    func stop() {
        for call in streams.calls { call.finish(.stopped) }
    }
}

import Admission
import Primitives
import Store

/// Serves the Lease service from the store's leases.
final class LeaseService {
    /// etcd's bounds in seconds. A shorter time to live is raised, and a longer one rejected.
    private static let minTTL: Int64 = 2, maxTTL: Int64 = 9_000_000_000
    /// The maximum number of renewals in flight on one stream.
    private static let maxRenewals = 256
    /// Some clients send all their renewals before they read a response.
    private static let maxUnreadBytes: Int = 16 << 20

    private let executor: CallExecutor

    init(_ executor: CallExecutor) { self.executor = executor }

    func serve(_ call: EtcdCall, _ fields: MessageReader) throws(EtcdError) {
        switch call.method {
        case .leaseGrant: grant(call, try Self.settings(fields))
        case .leaseRevoke:
            let id = LeaseNumber.id(of: try fields.int64(1, "ID"))
            call.audit([Array(id.utf8)])
            executor.write(call, action: RevokeLease(id: id)) { [executor] outcome in
                call.auditDetails.record(outcome, in: executor.replica.keyspace)
                if case .revoked(_, _, let revision) = outcome { executor.respond(call, at: revision) }
            }
        case .leaseTimeToLive:
            let (number, wantsKeys) = (try fields.int64(1, "ID"), try fields.bool(2, "keys"))
            executor.read(call) { [self] in timeToLive(call, number, wantsKeys: wantsKeys) }
        default: executor.read(call) { [self] in list(call) }
        }
    }

    /// Reads a `LeaseGrantRequest`.
    static func settings(_ fields: MessageReader) throws(EtcdError) -> LeaseSettings {
        let (seconds, number) = (try fields.int64(1, "TTL"), try fields.int64(2, "ID"))
        guard seconds <= Self.maxTTL else { throw .leaseTTLTooLarge }
        let milliseconds = min(max(seconds, Self.minTTL) * 1_000, Limits.queueMilliseconds)
        return LeaseSettings(id: number == 0 ? nil : LeaseNumber.id(of: number), timeToLive: milliseconds)
    }

    private func grant(_ call: EtcdCall, _ settings: LeaseSettings) {
        call.audit()
        executor.write(call, action: GrantLease(settings)) { [executor] outcome in
            guard case .granted(let lease) = outcome else { return }
            call.audit([Array(lease.id.utf8)])
            executor.respond(call, at: lease.grantedRevision) { writer in
                writer.int64(2, "ID", LeaseNumber.number(of: lease.id))
                writer.int64(3, "TTL", lease.seconds)
            }
        }
    }

    /// The state as the caller may see it.
    private func visibleKeyspace(for call: EtcdCall) -> Keyspace {
        let keyspace = executor.replica.keyspace
        guard executor.admission.access.isEnabled else { return keyspace }
        return keyspace.restricted(to: call.caller?.principal ?? Principal(user: ""))
    }

    private func timeToLive(_ call: EtcdCall, _ number: Int64, wantsKeys: Bool) {
        let (keyspace, id) = (visibleKeyspace(for: call), LeaseNumber.id(of: number))
        if let denial = keyspace.readerDenial(ofLease: id) { return call.finish(EtcdError(denial)) }
        let lease = keyspace.lease(id)
        let left = lease.map {
            (executor.replica.millisecondsLeft(onTimer: $0.timer) ?? $0.settings.timeToLive) / 1_000
        }
        executor.compute(for: call, isSlow: wantsKeys) {
            .success(wantsKeys ? keyspace.keys(ofLease: id) : [])
        } then: { [executor, revision = keyspace.revision] (keys: [[UInt8]]) in
            executor.respond(call, at: revision, bytes: keys.reduce(0) { $0 + $1.count + 8 }) { writer in
                writer.int64(2, "ID", number)
                writer.int64(3, "TTL", left ?? -1)
                writer.int64(4, "grantedTTL", lease?.seconds ?? 0)
                writer.byteStrings(5, "keys", keys)
            }
        }
    }

    private func list(_ call: EtcdCall) {
        let keyspace = visibleKeyspace(for: call)
        executor.compute(for: call, isSlow: true) {
            let leases = keyspace.leases(limit: .max).filter { keyspace.readerDenial(ofLease: $0.id) == nil }
            return .success(leases.compactMap { LeaseNumber.exactNumber(of: $0.id) })
        } then: { [executor, revision = keyspace.revision] (numbers: [Int64]) in
            executor.respond(call, at: revision, bytes: numbers.count * 16) { writer in
                writer.messages(2, "leases", numbers) { $0.int64(1, "ID", $1) }
            }
        }
    }

    // MARK: Keep-alive streams

    func keepAlive(_ call: EtcdCall) {
        var renewals = 0
        // Only one renewal waits for its turn. The others stay on the stream, under its flow control.
        var isWaiting: Bool = false
        var isReading: Bool = false
        func renewQueued() {
            guard !isReading else { return }
            isReading = true
            defer { isReading = false }
            do throws(EtcdError) {
                while !isWaiting, renewals < Self.maxRenewals, !call.isFinished,
                    let request = try call.nextRequest()
                {
                    guard call.unsentBytes < Self.maxUnreadBytes,
                        executor.fits(call.unsentBytes / 16, for: call)
                    else { throw .overloaded }
                    renewals += 1
                    let number: Int64 = try request.int64(1, "ID")
                    isWaiting = true
                    executor.scheduler.renew(call) { [self] in
                        renew(number, for: call) {
                            renewals -= 1
                            renewQueued()
                        }
                        isWaiting = false
                        renewQueued()
                    }
                }
                if renewals == 0, call.isHalfClosed { call.finish() }
            } catch { call.finish(error) }
        }
        call.onInput = renewQueued
        renewQueued()
    }

    private func renew(_ number: Int64, for call: EtcdCall, then next: @escaping () -> Void) {
        // The stream may have been opened before authentication was enabled or disabled.
        executor.admission.authenticator.identify(call)
        let action = RenewLease(id: LeaseNumber.id(of: number), timeToLive: nil)
        executor.replica.propose(.act(action), by: call.caller) { [executor] result in
            var seconds: Int64 = 0
            switch result {
            case .success(.coordinated(.lease(.renewed(let lease)))): seconds = lease.seconds
            case .success(.rejected(.coordination(.leaseNotFound))): break
            case .success(.rejected(let rejection)): return call.finish(EtcdError(rejection))
            case .failure(let error): return call.finish(error)
            case .success: break
            }
            call.send { writer in
                writer.header(executor.replica.header)
                writer.int64(2, "ID", number)
                writer.int64(3, "TTL", seconds)
            }
            next()
        }
    }
}

extension Lease {
    /// The granted time to live. It is at least 1, because clients take 0 to mean that the lease has expired.
    fileprivate var seconds: Int64 { max(1, settings.timeToLive / 1_000) }
}

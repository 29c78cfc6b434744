// The load generator: one thread, one epoll set, one outstanding request per connection.

import CLISupport
import ParleyClient
import Platform
import Primitives
import Telemetry

/// A server to send requests to.
struct BenchTarget {
    /// The socket address, as `host:port`.
    var address: String
    /// The value of the `Host` header, followed by the `Authorization` header if there is a token.
    var host: [UInt8]
    /// The path of the namespace; empty for the default one.
    var basePath: [UInt8]
    /// The TLS settings; nil for plain HTTP.
    var tls: BenchTLSContext?

    init(_ endpoint: Endpoint, _ environment: Environment = .process) throws(CommandFailure) {
        let isEncrypted = endpoint.url.hasPrefix("https://")
        let node = endpoint.with(namespace: nil).url
        let authority = String(node.dropFirst(isEncrypted ? 8 : 7))
        basePath = Array(endpoint.url.utf8.dropFirst(node.utf8.count))
        guard !authority.contains("/") else {
            throw .usage("--endpoints: bench needs a URL without a path other than /ns/NAME, not \(endpoint)")
        }
        tls = isEncrypted ? try BenchTLSContext(environment) : nil
        let credentials = endpoint.token.map { "\r\nAuthorization: Bearer \($0)" } ?? ""
        host = Array((authority + credentials).utf8)
        address =
            SocketAddress.split(authority) == nil ? authority + (isEncrypted ? ":443" : ":80") : authority
    }
}

/// A connection and its in-flight request.
private final class BenchConnection {
    let descriptor: Descriptor
    let tls: BenchTLSSession?
    let target: Int
    var parser = ResponseParser()
    var output: [UInt8] = []
    var written = 0
    /// The time from which the request's latency is measured; nil if the connection is idle.
    var startedAt: Instant?
    var sent = Instant.zero
    var waitsToWrite = false

    init(_ descriptor: consuming Descriptor, tls: BenchTLSSession?, target: Int) {
        self.descriptor = descriptor
        self.tls = tls
        self.target = target
    }
}

/// Runs measurements in sequence over the same connections.
struct BenchRun: ~Copyable {
    private let targets: [BenchTarget]
    private let requestTimeout: Instant.TimeAmount
    private let pids: [Int32]
    private var workload: Workload
    private var poller: Poller
    private var connections: [BenchConnection?]
    private var idle: [Int] = []
    private var reopenAt = Instant.zero
    private var buffer = [UInt8](repeating: 0, count: 256 << 10)

    // The state of the measurement that is in progress.
    private var result: BenchResult
    private var schedule: RequestSchedule
    private var window: Range<Instant>
    /// The number of the next key to write while preloading the keys; nil at other times.
    private var loading: Int?
    private var progress = ProgressReporter()

    init(
        targets: [BenchTarget], connections count: Int, workload: Workload,
        requestTimeout: Instant.TimeAmount,
        pids: [Int32], poller: consuming Poller
    ) {
        self.poller = poller
        self.targets = targets
        self.workload = workload
        self.requestTimeout = requestTimeout
        self.pids = pids
        connections = Array(repeating: nil, count: count)
        result = BenchResult(operation: .put, connections: count, rate: nil)
        window = Instant.zero..<Instant.zero
        schedule = RequestSchedule(rate: nil, start: .zero, end: .zero)
    }

    mutating func connect() throws(CommandFailure) {
        for index in connections.indices { try open(index) }
    }

    /// Writes every key once, so that reads find a value.
    mutating func load() throws(CommandFailure) {
        loading = 0
        let before = result
        let now = Clock.now()
        begin(.put, rate: nil, from: now, measured: now..<(now + .seconds(600)))
        runEventLoop(.put)
        loading = nil
        guard result.failed == 0 else {
            throw CommandFailure(
                .unavailable, "loading the keys failed: \(result.firstError ?? "no response")")
        }
        result = before
    }

    /// Measures one operation.
    mutating func measure(
        _ operation: BenchOperation, rate: Double?, warmUp: Instant.TimeAmount, duration: Instant.TimeAmount
    ) -> BenchResult {
        let now = Clock.now()
        let from = now + warmUp
        begin(operation, rate: rate, from: now, measured: from..<(from + duration))
        runEventLoop(operation)
        return result
    }

    private mutating func begin(
        _ operation: BenchOperation, rate: Double?, from start: Instant, measured: Range<Instant>
    ) {
        result = BenchResult(operation: operation, connections: connections.count, rate: rate)
        window = measured
        schedule = RequestSchedule(rate: rate, start: start, end: measured.upperBound)
    }

    /// Runs the event loop of one measurement until its time is up and no request is in flight.
    private mutating func runEventLoop(_ operation: BenchOperation) {
        var ready: [Poller.Ready] = []
        var sampler = CPUTimeSampler(pids: pids, window: window)
        var nextScan = Clock.now()
        defer { progress.finish() }
        while true {
            let now = Clock.now()
            sampler.sampleIfDue(at: now)
            if now >= nextScan {
                expire(at: now)
                showProgress(operation)
                nextScan = now + .milliseconds(50)
            }
            dispatch(operation, at: now)
            if isFinished(now) && idle.count == connections.count { break }
            if now >= window.upperBound + requestTimeout + .seconds(1) { break }
            var deadline = min(nextScan, sampler.nextSampleTime(now))
            if !idle.isEmpty, let due = schedule.next(now), schedule.isFixed { deadline = min(deadline, due) }
            poller.wait(until: deadline, into: &ready)
            for event in ready { handle(event) }
        }
        result.unsent = schedule.overdue(window.upperBound)
        sampler.finish(&result, at: Clock.now())
    }

    private mutating func showProgress(_ operation: BenchOperation) {
        let count = Int(result.latency.count)
        guard loading == nil else { return progress.show("stored", count, of: workload.keys, "keys") }
        progress.show("\(operation):", count, "requests", until: window.upperBound)
    }

    /// Whether there is nothing left to send. At a fixed rate, overdue requests are still sent for up to one
    /// request timeout after the measurement window ends. Dropping them would hide the server stall that
    /// delayed them.
    private func isFinished(_ now: Instant) -> Bool {
        if let loading { return loading == workload.keys || now >= window.upperBound }
        return now >= window.upperBound && schedule.next(now) == nil
    }

    // MARK: Sending

    private mutating func dispatch(_ operation: BenchOperation, at now: Instant) {
        // Try each idle connection at most once, so that a connection that fails immediately can't cause an
        // endless loop.
        for _ in 0..<idle.count {
            guard let index = idle.last else { return }
            guard let connection = connections[index] else {
                guard now >= reopenAt, !isFinished(now) else { return }
                reopen(index, at: now)
                if connections[index] == nil { return }
                continue
            }
            var startedAt = now
            if let key = loading {
                guard key < workload.keys else { return }
                loading = key + 1
                workload.appendPut(key, target: targets[connection.target], to: &connection.output)
            } else {
                guard let due = schedule.take(now) else { return }
                startedAt = due
                workload.append(operation, target: targets[connection.target], to: &connection.output)
            }
            idle.removeLast()
            connection.startedAt = startedAt
            connection.sent = now
            connection.parser.reset()
            write(index, connection)
        }
    }

    private mutating func write(_ index: Int, _ connection: BenchConnection) {
        while connection.written < connection.output.count {
            let transfer = connection.output.withUnsafeBytes { bytes in
                let rest = UnsafeRawBufferPointer(rebasing: bytes[connection.written...])
                return connection.tls?.send(rest) ?? connection.descriptor.send(rest)
            }
            switch transfer {
            case .transferred(let count): connection.written += count
            case .blocked: return wait(index, connection, toWrite: true)
            case .endOfStream, .broken: return fail(index, "the connection broke while sending")
            }
        }
        connection.output.removeAll(keepingCapacity: true)
        connection.written = 0
        if connection.waitsToWrite { wait(index, connection, toWrite: false) }
    }

    private mutating func wait(_ index: Int, _ connection: BenchConnection, toWrite: Bool) {
        connection.waitsToWrite = toWrite
        do throws(SystemError) {
            try poller.change(
                connection.descriptor, token: UInt64(index), to: toWrite ? [.read, .write] : .read)
        } catch {
            fail(index, "\(error)")
        }
    }

    // MARK: Receiving

    private mutating func handle(_ event: Poller.Ready) {
        let index = Int(event.token)
        guard let connection = connections[index] else { return }
        if event.isWritable && connection.waitsToWrite { write(index, connection) }
        guard event.isReadable || event.hasFailed, connections[index] != nil else { return }
        let transfer = buffer.withUnsafeMutableBytes { bytes in
            connection.tls?.receive(into: bytes) ?? connection.descriptor.receive(into: bytes)
        }
        switch transfer {
        case .transferred(let count): receive(index, connection, count)
        case .blocked: return
        case .endOfStream, .broken: fail(index, "the server closed the connection")
        }
    }

    private mutating func receive(_ index: Int, _ connection: BenchConnection, _ count: Int) {
        guard let startedAt = connection.startedAt else {
            return fail(index, "the server sent data without a request")
        }
        switch connection.parser.feed(buffer[..<count]) {
        case .incomplete: return
        case .malformed(let reason): fail(index, reason)
        case .complete(let status, let closes):
            let now = Clock.now()
            connection.startedAt = nil
            idle.append(index)
            if isInWindow(startedAt: startedAt, at: now) {
                if (200..<300).contains(status) {
                    result.latency.record(UInt64(max(0, (now - startedAt).nanoseconds)))
                } else {
                    result.recordFailure("status \(status)")
                }
            }
            if closes { close(index) }
        }
    }

    /// Whether a request counts towards the measurement. Without a fixed rate, it must have completed inside
    /// the measurement window. With a fixed rate, it must have been scheduled inside the window.
    private func isInWindow(startedAt: Instant, at now: Instant) -> Bool {
        loading != nil || window.contains(schedule.isFixed ? startedAt : now)
    }

    // MARK: Connections

    private mutating func open(_ index: Int) throws(CommandFailure) {
        try register(try connect(to: index % targets.count), index)
    }

    private func connect(to index: Int) throws(CommandFailure) -> BenchConnection {
        let target = targets[index]
        let descriptor: Descriptor
        do throws(ListenError) {
            descriptor = try Descriptor.connected(to: target.address)
        } catch {
            throw CommandFailure(.unavailable, "\(target.address): \(reason(error))")
        }
        guard let context = target.tls else { return BenchConnection(descriptor, tls: nil, target: index) }
        let host = SocketAddress.split(target.address)?.host ?? target.address
        let session: BenchTLSSession
        do throws(CommandFailure) {
            session = try BenchTLSSession(
                context, socket: descriptor.number, host: host, timeout: requestTimeout)
        } catch {
            throw CommandFailure(error.code, "\(target.address): \(error.message)")
        }
        return BenchConnection(descriptor, tls: session, target: index)
    }

    /// Tries to reopen one connection, to any target.
    private mutating func reopen(_ index: Int, at now: Instant) {
        for step in targets.indices {
            let target = (index + step) % targets.count
            guard let connection = try? connect(to: target) else { continue }
            idle.removeLast()
            if (try? register(connection, index)) != nil { return }
            idle.append(index)
        }
        // No target is reachable. With a fixed rate, the scheduled requests keep waiting.
        result.recordError("cannot connect to any endpoint")
        reopenAt = now + .milliseconds(20)
    }

    private mutating func register(_ connection: BenchConnection, _ index: Int) throws(CommandFailure) {
        do throws(SystemError) {
            try poller.add(connection.descriptor, token: UInt64(index), for: .read)
        } catch {
            throw CommandFailure(.unavailable, "\(targets[connection.target].address): \(error.reason)")
        }
        connections[index] = connection
        idle.append(index)
    }

    private func reason(_ error: ListenError) -> String {
        if case .failed(_, let system) = error { return system.reason }
        return "\(error)"
    }

    /// Closes a connection and counts its in-flight request, if any, as failed.
    private mutating func fail(_ index: Int, _ reason: String) {
        guard let connection = connections[index] else { return }
        if let startedAt = connection.startedAt {
            if isInWindow(startedAt: startedAt, at: Clock.now()) { result.recordFailure(reason) }
            idle.append(index)
        }
        close(index)
    }

    private mutating func close(_ index: Int) {
        if let connection = connections[index] { poller.remove(connection.descriptor) }
        connections[index] = nil
    }

    private mutating func expire(at now: Instant) {
        for index in connections.indices {
            guard let connection = connections[index], connection.startedAt != nil,
                now - connection.sent >= requestTimeout
            else { continue }
            fail(index, "the request timed out")
        }
    }
}

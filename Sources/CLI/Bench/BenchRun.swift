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
    /// Nil for plain HTTP.
    var tls: BenchTLSContext?

    init(_ endpoint: Endpoint, _ environment: Environment = .process) throws(CommandFailure) {
        let isEncrypted = endpoint.url.hasPrefix("https://")
        let authority = String(endpoint.url.dropFirst(isEncrypted ? 8 : 7))
        guard !authority.contains("/") else {
            throw .usage("--endpoints: bench needs a URL without a path, not \(endpoint)")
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
    var since: Instant?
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
    private let requestTimeout: Instant.Span
    private let pids: [Int32]
    private var workload: Workload
    private var poller: Poller
    private var connections: [BenchConnection?]
    private var idle: [Int] = []
    private var reopenAt = Instant.zero
    private var buffer = [UInt8](repeating: 0, count: 256 << 10)

    // The current measurement.
    private var result: BenchResult
    private var pace: Pace
    private var window: Range<Instant>
    /// The next key to store while loading.
    private var loading: Int?
    private var progress = Progress()

    init(
        targets: [BenchTarget], connections count: Int, workload: Workload, requestTimeout: Instant.Span,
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
        pace = Pace(rate: nil, start: .zero, end: .zero)
    }

    mutating func connect() throws(CommandFailure) {
        for place in connections.indices { try open(place) }
    }

    /// Writes every key once, so that reads find a value.
    mutating func load() throws(CommandFailure) {
        loading = 0
        let before = result
        let now = Clock.now()
        begin(.put, rate: nil, from: now, measured: now..<(now + .seconds(600)))
        drive(.put)
        loading = nil
        guard result.failed == 0 else {
            throw CommandFailure(
                .unavailable, "loading the keys failed: \(result.firstError ?? "no response")")
        }
        result = before
    }

    /// Measures one operation.
    mutating func measure(
        _ operation: BenchOperation, rate: Double?, warmUp: Instant.Span, duration: Instant.Span
    ) -> BenchResult {
        let now = Clock.now()
        let from = now + warmUp
        begin(operation, rate: rate, from: now, measured: from..<(from + duration))
        drive(operation)
        return result
    }

    private mutating func begin(
        _ operation: BenchOperation, rate: Double?, from start: Instant, measured: Range<Instant>
    ) {
        result = BenchResult(operation: operation, connections: connections.count, rate: rate)
        window = measured
        pace = Pace(rate: rate, start: start, end: measured.upperBound)
    }

    /// Runs the event loop of one measurement until its time is up and no request is in flight.
    private mutating func drive(_ operation: BenchOperation) {
        var ready: [Poller.Ready] = []
        var meter = BenchMeter(pids: pids, window: window)
        var nextScan = Clock.now()
        defer { progress.end() }
        while true {
            let now = Clock.now()
            meter.look(at: now)
            if now >= nextScan {
                expire(at: now)
                show(operation)
                nextScan = now + .milliseconds(50)
            }
            dispatch(operation, at: now)
            if isOver(now) && idle.count == connections.count { break }
            if now >= window.upperBound + requestTimeout + .seconds(1) { break }
            var deadline = min(nextScan, meter.next(now))
            if !idle.isEmpty, let due = pace.next(now), pace.isFixed { deadline = min(deadline, due) }
            poller.wait(until: deadline, into: &ready)
            for event in ready { handle(event) }
        }
        result.unsent = pace.overdue(window.upperBound)
        meter.finish(&result, at: Clock.now())
    }

    private mutating func show(_ operation: BenchOperation) {
        let count = Int(result.latency.count)
        guard loading == nil else { return progress.show("stored", count, of: workload.keys, "keys") }
        progress.show("\(operation):", count, "requests", until: window.upperBound)
    }

    /// Whether there is nothing left to send. With a fixed rate, requests scheduled inside the window are
    /// still sent and counted after it, for up to one request timeout: dropping them would hide the stall
    /// that delayed them.
    private func isOver(_ now: Instant) -> Bool {
        if let loading { return loading == workload.keys || now >= window.upperBound }
        return now >= window.upperBound && pace.next(now) == nil
    }

    // MARK: Sending

    private mutating func dispatch(_ operation: BenchOperation, at now: Instant) {
        // At most one iteration per idle connection, so that a connection that fails immediately can't block
        // the loop.
        for _ in 0..<idle.count {
            guard let place = idle.last else { return }
            guard let connection = connections[place] else {
                guard now >= reopenAt, !isOver(now) else { return }
                reopen(place, at: now)
                if connections[place] == nil { return }
                continue
            }
            var since = now
            if let key = loading {
                guard key < workload.keys else { return }
                loading = key + 1
                workload.appendPut(key, host: targets[connection.target].host, to: &connection.output)
            } else {
                guard let due = pace.take(now) else { return }
                since = due
                workload.append(operation, host: targets[connection.target].host, to: &connection.output)
            }
            idle.removeLast()
            connection.since = since
            connection.sent = now
            connection.parser.reset()
            write(place, connection)
        }
    }

    private mutating func write(_ place: Int, _ connection: BenchConnection) {
        while connection.written < connection.output.count {
            let transfer = connection.output.withUnsafeBytes { bytes in
                let rest = UnsafeRawBufferPointer(rebasing: bytes[connection.written...])
                return connection.tls?.send(rest) ?? connection.descriptor.send(rest)
            }
            switch transfer {
            case .moved(let count): connection.written += count
            case .blocked: return wait(place, connection, toWrite: true)
            case .ended, .broken: return fail(place, "the connection broke while sending")
            }
        }
        connection.output.removeAll(keepingCapacity: true)
        connection.written = 0
        if connection.waitsToWrite { wait(place, connection, toWrite: false) }
    }

    private mutating func wait(_ place: Int, _ connection: BenchConnection, toWrite: Bool) {
        connection.waitsToWrite = toWrite
        do throws(SystemError) {
            try poller.change(
                connection.descriptor, token: UInt64(place), to: toWrite ? [.read, .write] : .read)
        } catch {
            fail(place, "\(error)")
        }
    }

    // MARK: Receiving

    private mutating func handle(_ event: Poller.Ready) {
        let place = Int(event.token)
        guard let connection = connections[place] else { return }
        if event.isWritable && connection.waitsToWrite { write(place, connection) }
        guard event.isReadable || event.hasFailed, connections[place] != nil else { return }
        let transfer = buffer.withUnsafeMutableBytes { bytes in
            connection.tls?.receive(into: bytes) ?? connection.descriptor.receive(into: bytes)
        }
        switch transfer {
        case .moved(let count): receive(place, connection, count)
        case .blocked: return
        case .ended, .broken: fail(place, "the server closed the connection")
        }
    }

    private mutating func receive(_ place: Int, _ connection: BenchConnection, _ count: Int) {
        guard let since = connection.since else {
            return fail(place, "the server sent data without a request")
        }
        switch connection.parser.feed(buffer[..<count]) {
        case .incomplete: return
        case .malformed(let reason): fail(place, reason)
        case .complete(let status, let closes):
            let now = Clock.now()
            connection.since = nil
            idle.append(place)
            if counts(since: since, at: now) {
                if (200..<300).contains(status) {
                    result.latency.record(UInt64(max(0, (now - since).nanoseconds)))
                } else {
                    result.fail("status \(status)")
                }
            }
            if closes { close(place) }
        }
    }

    /// A closed loop counts the requests that completed inside the window; a fixed rate, those scheduled
    /// inside it.
    private func counts(since: Instant, at now: Instant) -> Bool {
        loading != nil || window.contains(pace.isFixed ? since : now)
    }

    // MARK: Connections

    private mutating func open(_ place: Int) throws(CommandFailure) {
        try adopt(try connect(to: place % targets.count), place)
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
    private mutating func reopen(_ place: Int, at now: Instant) {
        for step in targets.indices {
            let target = (place + step) % targets.count
            guard let connection = try? connect(to: target) else { continue }
            idle.removeLast()
            if (try? adopt(connection, place)) != nil { return }
            idle.append(place)
        }
        // No target is reachable. With a fixed rate, the scheduled requests keep waiting.
        result.note("cannot connect")
        reopenAt = now + .milliseconds(20)
    }

    private mutating func adopt(_ connection: BenchConnection, _ place: Int) throws(CommandFailure) {
        do throws(SystemError) {
            try poller.add(connection.descriptor, token: UInt64(place), for: .read)
        } catch {
            throw CommandFailure(.unavailable, "\(targets[connection.target].address): \(error.reason)")
        }
        connections[place] = connection
        idle.append(place)
    }

    private func reason(_ error: ListenError) -> String {
        if case .refused(_, let system) = error { return system.reason }
        return "\(error)"
    }

    /// Closes a connection and counts its in-flight request, if any, as failed.
    private mutating func fail(_ place: Int, _ reason: String) {
        guard let connection = connections[place] else { return }
        if let since = connection.since {
            if counts(since: since, at: Clock.now()) { result.fail(reason) }
            idle.append(place)
        }
        close(place)
    }

    private mutating func close(_ place: Int) {
        if let connection = connections[place] { poller.remove(connection.descriptor) }
        connections[place] = nil
    }

    private mutating func expire(at now: Instant) {
        for place in connections.indices {
            guard let connection = connections[place], connection.since != nil,
                now - connection.sent >= requestTimeout
            else { continue }
            fail(place, "the request timed out")
        }
    }
}

// The load generator: one thread, one epoll set, one outstanding request per connection.

import CLISupport
import Platform
import Primitives
import Telemetry

/// Runs measurements in sequence over the same connections.
struct BenchRun: ~Copyable {
    /// A node closes a new connection that sends nothing for 10 s, and opening all of them can take longer.
    private static let maxUnusedTime: Instant.TimeAmount = .seconds(3)

    private let targets: [BenchTarget]
    private let requestTimeout: Instant.TimeAmount
    private let pids: [Int32]
    private var poller: Poller
    private var connections: [BenchConnection?]
    private var idle: [Int] = []
    private var reopenAt = Instant.zero
    private var buffer = [UInt8](repeating: 0, count: 256 << 10)
    /// Ends a measurement as soon as the requests in flight have ended.
    var isCancelled: () -> Bool = { false }

    // The state of the measurement that is in progress.
    private var result: BenchResult
    private var schedule: RequestSchedule
    private var window: Range<Instant>
    /// The number of operations that a finite script has yet to start; nil for an endless one.
    private var remaining: Int?
    /// Whether operations that end after the window count, too.
    private var countsAll = false
    private var progress = ProgressReporter()

    init(
        targets: [BenchTarget], connections count: Int, requestTimeout: Instant.TimeAmount,
        pids: [Int32], poller: consuming Poller
    ) {
        self.poller = poller
        self.targets = targets
        self.requestTimeout = requestTimeout
        self.pids = pids
        connections = Array(repeating: nil, count: count)
        result = BenchResult(operation: "", connections: count, rate: nil)
        window = Instant.zero..<Instant.zero
        schedule = RequestSchedule(rate: nil, start: .zero, end: .zero)
    }

    mutating func connect() throws {
        var firstUnused: Int = 0
        var deadline: Instant = Clock.now() + Self.maxUnusedTime
        for index in connections.indices {
            try open(index)
            guard Clock.now() >= deadline else { continue }
            for connection in connections[firstUnused...index] { try connection?.keepAlive() }
            firstUnused = index + 1
            deadline = Clock.now() + Self.maxUnusedTime
        }
    }

    /// Performs all operations of a script, and fails if one of them does.
    mutating func complete(_ script: any FiniteScript) throws(CommandFailure) -> BenchResult {
        remaining = script.count
        defer { remaining = nil }
        let result = measureAll(script, for: .seconds(3600))
        guard result.latency.count == script.count else {
            throw CommandFailure(.unavailable, "\(script.name) failed: \(result.firstError ?? "no response")")
        }
        return result
    }

    /// Starts operations for `duration`, and measures until the last of them has ended.
    mutating func measureAll(
        _ script: any RequestScript, rate: Double? = nil, for duration: Instant.TimeAmount
    ) -> BenchResult {
        countsAll = true
        defer { countsAll = false }
        let start = Clock.now()
        var result = measure(script, rate: rate, warmUp: .zero, duration: duration)
        result.elapsed = Clock.now() - start
        return result
    }

    /// Measures a script for a fixed time.
    mutating func measure(
        _ script: any RequestScript, rate: Double?, warmUp: Instant.TimeAmount, duration: Instant.TimeAmount
    ) -> BenchResult {
        let now = Clock.now()
        let from = now + warmUp
        begin(script, rate: rate, from: now, measured: from..<(from + duration))
        runEventLoop(script)
        return result
    }

    private mutating func begin(
        _ script: any RequestScript, rate: Double?, from start: Instant, measured: Range<Instant>
    ) {
        result = BenchResult(operation: script.name, connections: connections.count, rate: rate)
        window = measured
        schedule = RequestSchedule(rate: rate, start: start, end: measured.upperBound)
    }

    /// Runs the event loop of one measurement until its time is up and no request is in flight.
    private mutating func runEventLoop(_ script: any RequestScript) {
        var ready: [Poller.Ready] = []
        var sampler = CPUTimeSampler(pids: pids, window: window)
        var nextScan = Clock.now()
        defer { progress.finish() }
        while true {
            let now = Clock.now()
            sampler.sampleIfDue(at: now)
            if now >= nextScan {
                if isCancelled() { remaining = 0 }
                expire(at: now)
                showProgress(script)
                nextScan = now + .milliseconds(50)
            }
            dispatch(script, at: now)
            if isFinished(now) && idle.count == connections.count { break }
            if now >= window.upperBound + requestTimeout + .seconds(1) { break }
            var deadline = min(nextScan, sampler.nextSampleTime(now))
            if !idle.isEmpty, let due = schedule.next(now), schedule.isFixed { deadline = min(deadline, due) }
            poller.wait(until: deadline, into: &ready)
            for event in ready { handle(event, script) }
        }
        result.unsent = schedule.overdue(window.upperBound)
        sampler.finish(&result, at: Clock.now())
    }

    private mutating func showProgress(_ script: any RequestScript) {
        let count = Int(result.latency.count)
        let total = (script as? any FiniteScript)?.count
        progress.show(
            "\(script.name):", count, of: total, "requests", until: total == nil ? window.upperBound : nil)
    }

    /// Whether there is nothing left to send. At a fixed rate, overdue requests are still sent for up to one
    /// request timeout after the measurement window ends. Dropping them would hide the server stall that
    /// delayed them.
    private func isFinished(_ now: Instant) -> Bool {
        if let remaining { return remaining == 0 || result.firstError != nil || now >= window.upperBound }
        return now >= window.upperBound && schedule.next(now) == nil
    }

    // MARK: Sending

    private mutating func dispatch(_ script: any RequestScript, at now: Instant) {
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
            guard !isFinished(now), let due = schedule.take(now) else { return }
            remaining? -= 1
            idle.removeLast()
            connection.startedAt = due
            connection.sent = now
            connection.parser.reset()
            script.start(on: connection, number: index)
            write(index, connection)
        }
    }

    private mutating func write(_ index: Int, _ connection: BenchConnection) {
        switch connection.flush() {
        case .transferred: if connection.waitsToWrite { wait(index, connection, toWrite: false) }
        case .blocked: wait(index, connection, toWrite: true)
        case .endOfStream, .broken: fail(index, "the connection broke while sending")
        }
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

    private mutating func handle(_ event: Poller.Ready, _ script: any RequestScript) {
        let index = Int(event.token)
        guard let connection = connections[index] else { return }
        if event.isWritable && connection.waitsToWrite { write(index, connection) }
        guard event.isReadable || event.hasFailed, connections[index] != nil else { return }
        switch connection.receive(using: &buffer) {
        case .incomplete: write(index, connection)  // HTTP/2 acknowledges settings and pings
        case .malformed(let reason): fail(index, reason)
        case .complete(let status, let closes):
            guard let startedAt = connection.startedAt else {
                return fail(index, "the server sent data without a request")
            }
            let now = Clock.now()
            let outcome: ScriptOutcome =
                (200..<300).contains(status)
                ? script.handleResponse(on: connection, number: index)
                : .failed(connection.describe(status: status))
            switch outcome {
            case .continued: return write(index, connection)
            case .failed(let reason): recordFailure(reason, startedAt: startedAt)
            case .succeeded:
                if isInWindow(startedAt: startedAt, at: now) {
                    result.latency.record(UInt64(max(0, (now - startedAt).nanoseconds)))
                    if connection.parser.isRelayed { result.relayed += 1 }
                }
            }
            connection.startedAt = nil
            idle.append(index)
            if closes { close(index) }
        }
    }

    private mutating func recordFailure(_ reason: String, startedAt: Instant) {
        if isInWindow(startedAt: startedAt, at: Clock.now()) { result.recordFailure(reason) }
    }

    /// Whether a request counts towards the measurement. Without a fixed rate, it must have completed inside
    /// the measurement window. With a fixed rate, it must have been scheduled inside the window.
    private func isInWindow(startedAt: Instant, at now: Instant) -> Bool {
        countsAll || window.contains(schedule.isFixed ? startedAt : now)
    }

    // MARK: Connections

    private mutating func open(_ index: Int) throws(CommandFailure) {
        try register(try connect(to: index % targets.count), index)
    }

    private func connect(to index: Int) throws(CommandFailure) -> BenchConnection {
        try BenchConnection(to: targets[index], timeout: requestTimeout)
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
            throw connection.failure(error.reason)
        }
        connections[index] = connection
        idle.append(index)
    }

    /// Closes a connection and counts its in-flight request, if any, as failed.
    private mutating func fail(_ index: Int, _ reason: String) {
        guard let connection = connections[index] else { return }
        if let startedAt = connection.startedAt {
            recordFailure(reason, startedAt: startedAt)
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

import CLISupport
import Glibc
import ParleyClient
import Platform
import Primitives
import Synchronization

/// A buffer that keeps the last bytes appended to it.
struct TailBuffer {
    private let limit: Int
    private var bytes: [UInt8] = []
    /// Whether earlier bytes were dropped.
    private(set) var isTruncated = false

    init(limit: Int) { self.limit = limit }

    mutating func append(_ more: some Collection<UInt8>) {
        bytes.append(contentsOf: more)
        if bytes.count > limit { isTruncated = true }
        // Trim only occasionally, to amortize the copying.
        if bytes.count > 2 * limit { bytes.removeFirst(bytes.count - limit) }
    }

    /// Returns the last bytes, up to the given count, starting at a UTF-8 character boundary.
    func suffix(_ maxCount: Int = .max) -> [UInt8] {
        let end = bytes.suffix(min(limit, maxCount))
        guard end.count < bytes.count || isTruncated else { return bytes }
        let rest = end.prefix(3).prefix { $0 & 0xc0 == 0x80 }.count
        return Array(end.dropFirst(rest))
    }
}

/// A command that gets a task's payload on standard input, and whose output is captured.
struct TaskProcess: ~Copyable {
    var command: SupervisedCommand
    /// The last bytes of the command's standard output.
    private(set) var output = TailBuffer(limit: TaskReport.maxResultBytes)
    /// The last bytes of the command's standard error. All of it is also forwarded to this program's standard
    /// error.
    private(set) var errors = TailBuffer(limit: TaskReport.maxReasonBytes)
    private var input: Descriptor?
    private var payload: ArraySlice<UInt8>
    private var outputEnd: Descriptor?
    private var errorEnd: Descriptor?

    /// Held while creating pipes and spawning, so that another thread's child does not inherit the pipes.
    private static let spawnLock = Mutex<Void>(())

    /// Starts a command in its own process group, and registers its pipes with the poller.
    static func start(
        _ arguments: [String], environment: ChildEnvironment, payload: [UInt8],
        reaper: ProcessReaper, waking poller: borrowing Poller
    ) throws(SystemError) -> TaskProcess {
        let (command, input, output, errors) = try start(arguments, environment, reaper)
        let process = TaskProcess(
            command, payload, input: Descriptor(owning: input), output: Descriptor(owning: output),
            errors: Descriptor(owning: errors))
        for number in [input, output, errors] {
            try systemCall("fcntl") { fcntl(number, F_SETFL, O_NONBLOCK) }
        }
        try poller.add(number: input, token: 1, for: .write)
        try poller.add(number: output, token: 1, for: .read)
        try poller.add(number: errors, token: 1, for: .read)
        return process
    }

    private init(
        _ command: SupervisedCommand, _ payload: [UInt8], input: consuming Descriptor,
        output: consuming Descriptor, errors: consuming Descriptor
    ) {
        self.command = command
        self.payload = payload[...]
        self.input = consume input
        outputEnd = consume output
        errorEnd = consume errors
    }

    private static func start(
        _ arguments: [String], _ environment: ChildEnvironment, _ reaper: ProcessReaper
    ) throws(SystemError) -> (SupervisedCommand, Int32, Int32, Int32) {
        try spawnLock.withLock { _ throws(SystemError) in
            let input = try Pipe.make()
            let output = try Pipe.make()
            let errors = try Pipe.make()
            let ends = [input.readEnd.number, output.writeEnd.number, errors.writeEnd.number]
            let command = try SupervisedCommand(
                arguments, environment: environment, hasOwnGroup: true, reaper: reaper
            ) { actions in
                for (index, end) in ends.enumerated() {
                    posix_spawn_file_actions_adddup2(&actions, end, Int32(index))
                }
            }
            return (command, input.takeWriteEnd(), output.takeReadEnd(), errors.takeReadEnd())
        }
    }

    /// Writes pending input and reads available output, without blocking.
    mutating func transferData() {
        writePayload()
        var chunk = [UInt8](repeating: 0, count: 65_536)
        if let number = outputEnd?.number {
            let isOpen = Self.read(number, &chunk) { output.append($0) }
            if !isOpen { outputEnd = nil }
        }
        if let number = errorEnd?.number {
            let isOpen = Self.read(number, &chunk) { bytes in
                errors.append(bytes)
                Terminal.write(Array(bytes), to: STDERR_FILENO)
            }
            if !isOpen { errorEnd = nil }
        }
    }

    /// Writes more of the payload to the command's standard input. Closes the pipe when the payload is
    /// complete or the command has closed its end.
    private mutating func writePayload() {
        guard let number = input?.number else { return }
        while !payload.isEmpty {
            let count = payload.withUnsafeBytes { Glibc.write(number, $0.baseAddress, $0.count) }
            if count < 0, errno == EINTR { continue }
            if count < 0, errno == EAGAIN { return }
            if count < 0 { break }
            payload.removeFirst(count)
        }
        input = nil
    }

    /// Passes the available bytes to `body`, up to 32 reads. Returns false at the end of the stream.
    private static func read(
        _ number: Int32, _ chunk: inout [UInt8], _ body: (ArraySlice<UInt8>) -> Void
    ) -> Bool {
        for _ in 0..<32 {
            let count = Glibc.read(number, &chunk, chunk.count)
            if count < 0, errno == EINTR { continue }
            if count < 0 { return errno == EAGAIN }
            if count == 0 { return false }
            body(chunk[..<count])
        }
        return true
    }
}

package import Glibc
import ParleyClient
package import Platform

/// How a process terminated.
package enum TerminationStatus: Equatable {
    case exited(Int32)
    case killed(signal: Int32)

    package var description: String {
        switch self {
        case .exited(let code): "exited with \(code)"
        case .killed(let signal): "was killed by signal \(signal)"
        }
    }

    /// The exit code as a shell reports it in `$?`: 128 plus the signal number for a killed process.
    package var shellExitCode: Int32 {
        switch self {
        case .exited(let code): code
        case .killed(let signal): 128 + signal
        }
    }

    /// Reaps a child process and returns its termination status, once. Returns nil while it runs, unless
    /// `waits` is set.
    package static func reap(at process: pid_t, waits: Bool = false) -> TerminationStatus? {
        var status: Int32 = 0
        var found = waitpid(process, &status, waits ? 0 : WNOHANG)
        while found < 0, errno == EINTR { found = waitpid(process, &status, waits ? 0 : WNOHANG) }
        guard found == process else { return nil }
        let signal = status & 0x7f
        return signal == 0 ? .exited(status >> 8 & 0xff) : .killed(signal: signal)
    }
}

/// Starts processes with `posix_spawn`, with no signal blocked.
package enum Spawn {
    /// Starts a program. A name without a slash is looked up in `PATH` if `searchesPath` is set. If the
    /// program gets its own process group, Ctrl-C on the terminal does not reach it. `connect` sets up its
    /// file descriptors.
    package static func start(
        _ program: String, _ argv: [String], environment: [String], searchesPath: Bool = false,
        hasOwnGroup: Bool = true, connect: (inout posix_spawn_file_actions_t) -> Void = { _ in }
    ) throws(SystemError) -> pid_t {
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        connect(&actions)
        var attributes = posix_spawnattr_t()
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        var none = sigset_t()
        sigemptyset(&none)
        posix_spawnattr_setsigmask(&attributes, &none)
        // Restore the default SIGPIPE action, which most programs expect.
        var broken = sigset_t()
        sigemptyset(&broken)
        sigaddset(&broken, SIGPIPE)
        posix_spawnattr_setsigdefault(&attributes, &broken)
        posix_spawnattr_setpgroup(&attributes, 0)
        let group = hasOwnGroup ? POSIX_SPAWN_SETPGROUP : 0
        posix_spawnattr_setflags(
            &attributes, Int16(POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF | Int32(group)))
        var arguments = argv.map { strdup(cString($0)) } + [nil]
        var variables = environment.map { strdup(cString($0)) } + [nil]
        defer { for pointer in arguments + variables { free(pointer) } }
        var child: pid_t = 0
        let failure =
            searchesPath
            ? posix_spawnp(&child, cString(program), &actions, &attributes, &arguments, &variables)
            : posix_spawn(&child, cString(program), &actions, &attributes, &arguments, &variables)
        guard failure == 0 else { throw SystemError(code: failure, call: "posix_spawn") }
        return child
    }

    /// Returns the path of this executable, so that children show its name in `ps`; `/proc/self/exe` if the
    /// file has been replaced.
    package static func executablePath() -> String {
        let link = "/proc/self/exe"
        var path = [CChar](repeating: 0, count: 4096)
        let count = readlink(link, &path, path.count)
        guard count > 0, count < path.count else { return link }
        let target = String(rawBytes: path[..<count].map { UInt8(bitPattern: $0) })
        return access(target, X_OK) == 0 ? target : link
    }

    /// The environment that this process was started with, and the settings of its context.
    package static func inheritedEnvironment() -> [String] {
        guard let file = try? Files.open("/proc/self/environ", .read) else { return [] }
        let bytes = (try? Terminal.readAll(file.number, limit: 8 << 20)) ?? []
        let lines: [String] = bytes.split(separator: 0).map { String(rawBytes: Array($0)) }
        let names: [String] = KnownVariables.client
        let omitted: [String] = names + [CredentialVariable.removed]
        return lines.filter { !omitted.contains(String($0.prefix { $0 != "=" })) }
            + names.compactMap { name in Environment.process.verbatim(name).map { "\(name)=\($0)" } }
    }
}

/// Both ends of a pipe. They are close-on-exec, so unrelated child processes don't inherit them.
package struct Pipe: ~Copyable {
    package let readEnd: Descriptor
    package let writeEnd: Descriptor

    /// Creates a pipe. If several threads start processes, they must create pipes and spawn under one lock: a
    /// child spawned before `FD_CLOEXEC` is set would inherit both ends.
    package static func make() throws(SystemError) -> Pipe {
        var numbers: [Int32] = [-1, -1]
        try systemCall("pipe") { pipe(&numbers) }
        let created = Pipe(readEnd: Descriptor(owning: numbers[0]), writeEnd: Descriptor(owning: numbers[1]))
        for number in numbers { try systemCall("fcntl") { fcntl(number, F_SETFD, FD_CLOEXEC) } }
        return created
    }

    /// Closes the write end and returns the read end, which the caller then owns.
    package consuming func takeReadEnd() -> Int32 { readEnd.release() }

    /// Closes the read end and returns the write end, which the caller then owns.
    package consuming func takeWriteEnd() -> Int32 { writeEnd.release() }
}

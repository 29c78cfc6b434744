package import Glibc
import ParleyClient
package import Platform

/// How a process ended.
package enum Ending: Equatable {
    case exited(Int32)
    case killed(signal: Int32)

    package var description: String {
        switch self {
        case .exited(let code): "exited with \(code)"
        case .killed(let signal): "was killed by signal \(signal)"
        }
    }

    /// As a shell tells it in `$?`: 128 and the signal for a process that was killed.
    package var shellCode: Int32 {
        switch self {
        case .exited(let code): code
        case .killed(let signal): 128 + signal
        }
    }

    /// How a process that this one started has ended; nil while it runs, unless this waits for its end. Told
    /// once.
    package static func look(at process: pid_t, waits: Bool = false) -> Ending? {
        var status: Int32 = 0
        var found = waitpid(process, &status, waits ? 0 : WNOHANG)
        while found < 0, errno == EINTR { found = waitpid(process, &status, waits ? 0 : WNOHANG) }
        guard found == process else { return nil }
        let signal = status & 0x7f
        return signal == 0 ? .exited(status >> 8 & 0xff) : .killed(signal: signal)
    }
}

/// Starting processes (`posix_spawn`), with no signal blocked.
package enum Spawn {
    /// Starts a program. A name without a slash is looked up in `PATH` if `searchesPath`. In a process group
    /// of its own a terminal's Ctrl-C does not reach it. Before it runs, `connect` is done to its
    /// descriptors.
    package static func start(
        _ program: String, _ words: [String], environment: [String], searchesPath: Bool = false,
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
        // A broken pipe ends programs that do not expect to ignore it.
        var broken = sigset_t()
        sigemptyset(&broken)
        sigaddset(&broken, SIGPIPE)
        posix_spawnattr_setsigdefault(&attributes, &broken)
        posix_spawnattr_setpgroup(&attributes, 0)
        let group = hasOwnGroup ? POSIX_SPAWN_SETPGROUP : 0
        posix_spawnattr_setflags(
            &attributes, Int16(POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF | Int32(group)))
        var arguments = words.map { strdup(cString($0)) } + [nil]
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

    /// This program's file, by its own name so that the children bear it in `ps`; the link to it if the file
    /// was replaced since.
    package static func ownProgram() -> String {
        let link = "/proc/self/exe"
        var path = [CChar](repeating: 0, count: 4096)
        let count = readlink(link, &path, path.count)
        guard count > 0, count < path.count else { return link }
        let target = String(standingFor: path[..<count].map { UInt8(bitPattern: $0) })
        return access(target, X_OK) == 0 ? target : link
    }

    /// The environment that this process was started with.
    package static func inheritedEnvironment() -> [String] {
        guard let file = try? Files.open("/proc/self/environ", .read) else { return [] }
        let bytes = (try? Terminal.readAll(file.number, limit: 8 << 20)) ?? []
        return bytes.split(separator: 0).map { String(standingFor: Array($0)) }
    }
}

/// Both ends of a pipe, neither of which other children inherit.
package struct Pipe: ~Copyable {
    package let reading: Descriptor
    package let writing: Descriptor

    /// Makes a pipe. Where several threads start processes, pipes are made and processes are started under
    /// one lock: between the calls here a child would get the ends.
    package static func make() throws(SystemError) -> Pipe {
        var numbers: [Int32] = [-1, -1]
        try attempt("pipe") { pipe(&numbers) }
        let made = Pipe(reading: Descriptor(owning: numbers[0]), writing: Descriptor(owning: numbers[1]))
        for number in numbers { try attempt("fcntl") { fcntl(number, F_SETFD, FD_CLOEXEC) } }
        return made
    }

    /// Closes the end to write to; who calls owns the other one, by its number.
    package consuming func keepReading() -> Int32 { reading.release() }

    /// Closes the end to read from; who calls owns the other one, by its number.
    package consuming func keepWriting() -> Int32 { writing.release() }
}

import Glibc
import Platform
import Primitives
import Testing

@Suite struct SystemTests {
    @Test func `a system call interrupted by EINTR is retried`() throws {
        var calls = 0
        let response = try systemCall("test") { () -> Int32 in
            calls += 1
            errno = EINTR
            return calls < 3 ? -1 : 7
        }
        #expect(response == 7)
        #expect(calls == 3)
    }

    @Test func `a system call error includes the call's name, errno and message`() {
        let error = #expect(throws: SystemError.self) {
            try systemCall("bind") { () -> Int32 in
                errno = EADDRINUSE
                return -1
            }
        }
        #expect(error?.description == "bind: Address already in use (errno \(EADDRINUSE))")
    }

    @Test func `using or closing an invalid descriptor traps`() async {
        await #expect(processExitsWith: .failure) {
            try systemCall("write") { write(9999, "x", 1) }
        }
        await #expect(processExitsWith: .failure) {
            let descriptor = try Files.open("/dev/null", .read)
            close(descriptor.number)
            _ = consume descriptor
        }
    }

    @Test func `a descriptor is open while owned and stays open after it is released`() throws {
        var number: Int32
        do {
            let descriptor = try Files.open("/dev/null", .read)
            number = descriptor.number
            #expect(fcntl(number, F_GETFD) >= 0)
        }
        // Another test may have reused the descriptor number, which then no longer refers to /dev/null.
        number = try Files.open("/dev/null", .read).release()
        #expect(fcntl(number, F_GETFD) == FD_CLOEXEC)
        close(number)
    }

    @Test func `the monotonic and wall clocks advance together`() {
        let before = Clock.now()
        let wall = Clock.wallTime()
        usleep(20_000)
        let passed = Clock.now() - before
        #expect(passed >= .milliseconds(20))
        #expect(abs((Clock.wallTime().milliseconds - wall.milliseconds) - passed.milliseconds) < 1000)
        #expect(Clock.threadTime() > .zero)
    }

    @Test func `random bytes and seeds differ between calls`() {
        #expect(Entropy.bytes(0).isEmpty)
        #expect(Entropy.bytes(32).count == 32)
        #expect(Entropy.bytes(32) != Entropy.bytes(32))
        #expect(Entropy.seed() != Entropy.seed())
    }

    @Test func `SIGTERM and SIGINT are delivered as values through the signal source`() async {
        await #expect(processExitsWith: .success) {
            let signals = try SignalSource()
            guard signals.next() == nil else { exit(2) }
            raise(SIGTERM)
            var poller = try Poller()
            try poller.add(signals.descriptor, token: 5, for: .read)
            var ready: [Poller.Ready] = []
            poller.wait(until: Clock.now() + .seconds(5), into: &ready)
            guard ready.first?.token == 5, signals.next() == .terminate, signals.next() == nil else {
                exit(3)
            }
            raise(SIGINT)
            guard signals.next() == .interrupt else { exit(4) }
        }
    }

    @Test func `writing to a broken pipe returns EPIPE instead of killing the process`() async {
        await #expect(processExitsWith: .success) {
            SignalSource.ignoreBrokenPipes()
            var ends: [Int32] = [0, 0]
            pipe(&ends)
            close(ends[0])
            guard write(ends[1], "x", 1) == -1, errno == EPIPE else { exit(2) }
        }
    }
}

@Suite struct FileTests {
    @Test func `files can be written, read back and renamed in nested directories`() throws {
        let directory = "/tmp/parley-files-\(Entropy.seed())"
        try Files.createDirectory("\(directory)/a/b")
        try Files.createDirectory("\(directory)/a/b")
        defer {
            try? Files.remove("\(directory)/a/b/new")
            for path in ["\(directory)/a/b", "\(directory)/a", directory] { rmdir(path) }
        }
        let path = "\(directory)/a/b/old"
        do {
            let file = try Files.open(path, .create)
            try file.write(Array("hello".utf8), at: 0)
            try file.write([1, 2, 3], at: 10)
            try file.syncData()
            try file.sync()
            #expect(try file.size() == 13)
            #expect(try file.read(at: 3, count: 4) == [108, 111, 0, 0])
            #expect(try file.read(at: 11, count: 100) == [2, 3])
            #expect(try file.lock())
            let other = try Files.open(path, .update)
            #expect(try other.lock() == false)
            try file.resize(to: 5)
            try file.allocate(from: 0, count: 4096)
            #expect(try file.size() == 4096)
        }
        #expect(throws: SystemError(code: EEXIST, call: "open")) { _ = try Files.open(path, .create) }
        try Files.rename(path, to: "\(directory)/a/b/new")
        try Files.syncDirectory("\(directory)/a/b")
        #expect(try Files.list("\(directory)/a/b") == ["new"])
        #expect(throws: SystemError(code: ENOENT, call: "open")) { _ = try Files.open(path, .read) }
        #expect(throws: SystemError(code: ENOENT, call: "opendir")) { try Files.list("\(directory)/none") }
    }

    @Test func `the descriptor limit can be raised up to the hard limit`() async {
        await #expect(processExitsWith: .success) {
            var limit = rlimit(rlim_cur: 200, rlim_max: 300)
            setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
            guard ProcessLimits.raiseDescriptorLimit(100) == 200 else { exit(2) }
            guard ProcessLimits.raiseDescriptorLimit(250) == 250 else { exit(3) }
            guard ProcessLimits.raiseDescriptorLimit(1000) == 300 else { exit(4) }
            // The child inherits descriptors with arbitrary numbers, so the last one opened need not be 299.
            while open("/dev/null", O_RDONLY) >= 0 {}
            guard errno == EMFILE, fcntl(299, F_GETFD) >= 0, dup2(299, 300) < 0 else { exit(5) }
        }
    }
}

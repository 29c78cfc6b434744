import Platform
import Primitives

/// The simulator's ends of the Unix sockets that stand for the processes' TCP sockets.
final class ProcessSockets {
    private static let segmentBytes: Int = 256 << 10
    /// After this much, the process may be waiting for space in its socket.
    private static let blockingBytes: Int = 8 << 10

    private final class Socket: StreamEnd {
        private unowned let table: ProcessSockets
        let process: SimulatedProcess
        let token: UInt64
        var descriptor: Descriptor?
        var unsent: [ArraySlice<UInt8>] = []
        /// Of the two directions.
        var endedStreams: Int = 0 { didSet { if endedStreams == 2 { close() } } }

        init(_ descriptor: consuming Descriptor, of process: SimulatedProcess, in table: ProcessSockets) {
            self.descriptor = consume descriptor
            self.process = process
            self.table = table
            token = table.lastToken
            super.init(on: process.machine)
        }

        override func receive(_ segment: [UInt8]) {
            unsent.append(segment[...])
            if unsent.count == 1, !flush() { table.blocked.append(self) }
        }

        /// Returns false if the process must read first.
        func flush() -> Bool {
            while let bytes = unsent.first, let number = descriptor?.number {
                if bytes.isEmpty {
                    descriptor?.finishSending()
                    endedStreams += 1
                } else {
                    switch bytes.withUnsafeBytes({ Descriptor.send($0, to: number) }) {
                    case .transferred(let count): unsent[0].removeFirst(count)
                    case .blocked: return false
                    case .endOfStream, .broken: close()
                    }
                }
                if unsent[0].isEmpty { unsent.removeFirst() }
                process.wake()
            }
            return true
        }

        override func close() {
            guard let number = descriptor?.number else { return }
            super.close()
            table.poller.remove(number: number)
            table.open[token] = nil
            descriptor = nil
            process.wake()
        }
    }

    private var poller: Poller
    private var open: [UInt64: Socket] = [:]
    private var blocked: [Socket] = []
    private var lastToken: UInt64 = 0
    private var ready: [Poller.Ready] = []
    private var buffer: [UInt8] = [UInt8](repeating: 0, count: ProcessSockets.segmentBytes)

    init() throws { poller = try Poller() }

    func add(_ descriptor: consuming Descriptor, of process: SimulatedProcess) -> StreamEnd {
        lastToken += 1
        let isWatched: Bool = (try? poller.add(descriptor, token: lastToken, for: .read)) != nil
        precondition(isWatched, "can't watch a simulated socket")
        let socket: Socket = Socket(descriptor, of: process, in: self)
        open[lastToken] = socket
        return socket
    }

    /// Sends what a process has written in its turn, and refills the sockets that it has read.
    func transmit(on network: Network) {
        poller.wait(until: .zero, into: &ready)
        for event in ready.sorted(by: { $0.token < $1.token }) {
            guard let socket = open[event.token], let number = socket.descriptor?.number else { continue }
            while true {
                let result: IOResult = buffer.withUnsafeMutableBytes {
                    Descriptor.receive(into: $0, from: number)
                }
                if case .transferred(let count) = result {
                    network.send(Array(buffer[..<count]), from: socket)
                    if count > Self.blockingBytes { socket.process.wake() }
                    continue
                }
                guard result != .blocked else { break }
                network.send([], from: socket)
                poller.remove(number: number)
                if event.hasFailed { socket.close() } else { socket.endedStreams += 1 }
                break
            }
        }
        blocked.removeAll { $0.flush() }
    }

    func closeAll() {
        for socket in open.values { socket.close() }
        blocked = []
    }
}

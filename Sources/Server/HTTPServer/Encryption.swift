import HTTP
import Platform
import TLS

// Clients who speak TLS and those who don't come to the same port. The first byte tells which: a handshake
// begins with 22 (RFC 8446, section 5.1), which no request does.

extension HTTPServer {
    private static var handshakeByte: UInt8 { 22 }

    /// Who is at the other end of a connection; nobody who has shown anything if it is gone.
    public func visitor(of id: ConnectionID) -> Visitor {
        table.index(of: id).map { table[$0].visitor } ?? Visitor()
    }

    /// Whether a client who has just said its first word wants TLS. Then the connection is out of this
    /// thread's hands for a moment.
    mutating func beginsHandshake(_ index: Int, on poller: borrowing Poller) -> Bool {
        guard table[index].privacy == .unknown, let handshakes else { return false }
        guard table[index].socket.nextByte == Self.handshakeByte else {
            table[index].privacy = .none
            return false
        }
        poller.remove(table[index].socket)
        let id = table.id(at: index)
        let number = UInt64(id.slot) << 32 | UInt64(id.generation)
        guard handshakes.begin(on: table[index].socket, connection: number) else {
            counters.refused += 1
            remove(index)
            return true
        }
        table[index].privacy = .handshake
        return true
    }

    /// Decrypts what has come in this turn, all in a row. If the owner does not ask for that after the last
    /// ``handle(_:at:on:into:)``, the requests come into the inbox with the end of the turn.
    public mutating func decrypt(into inbox: inout [Inbound]) {
        for place in fetched.indices {
            if let index = table.index(of: fetched[place]) { receive(index, into: &inbox) }
        }
        fetched.removeAll(keepingCapacity: true)
    }

    /// Goes on with the connections whose handshakes have ended, and closes those whose certificates are no
    /// longer accepted.
    mutating func takeEncrypted(on poller: borrowing Poller, into inbox: inout [Inbound]) {
        handshakes?.ended.drain(into: &ended)
        if handshakes?.takeWithdrawals() == true {
            for index in 0..<table.slotCount where table.isOpen(index) && table[index].isCertificateWithdrawn
            {
                drop(index, into: &inbox)
            }
        }
        for end in ended {
            let id = ConnectionID(
                slot: UInt32(end.connection >> 32), generation: UInt32(truncatingIfNeeded: end.connection))
            // It may have been given up meanwhile.
            guard let index = table.index(of: id), table[index].privacy == .handshake else { continue }
            guard let session = end.takeSession() else {
                counters.failedHandshakes += 1
                remove(index)
                continue
            }
            table[index].encrypt(by: session, end.certificate)
            if table[index].isCertificateWithdrawn {
                remove(index)
                continue
            }
            let admission = admission(for: table[index].visitor, isReserved: table[index].reserved != nil)
            table[index].http.admit(by: admission)
            do throws(SystemError) {
                try poller.add(table[index].socket, token: token(at: index), for: table[index].interest)
            } catch {
                remove(index)
                continue
            }
            schedule(index, table[index].deadline)
        }
        ended.removeAll(keepingCapacity: true)
    }
}

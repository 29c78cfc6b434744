import HTTP
import Platform
import Security

// TLS and plaintext clients share one port. The first byte distinguishes them: a TLS handshake starts with 22
// (RFC 8446, section 5.1), and no HTTP request does.

extension HTTPServer {
    private static var handshakeByte: UInt8 { 22 }

    /// Returns the client's address and TLS details, or empty information if the connection is closed.
    public func connectionInfo(of id: ConnectionID) -> ConnectionInfo {
        table.index(of: id).map { table[$0].connectionInfo } ?? remote?[id]?.info ?? ConnectionInfo()
    }

    /// Checks whether a client's first byte starts a TLS handshake. If so, hands the connection to the
    /// handshake thread and returns true.
    mutating func beginsHandshake(_ index: Int, on poller: borrowing Poller) -> Bool {
        guard table[index].tlsState == .unknown else { return false }
        guard table[index].socket.nextByte == Self.handshakeByte else {
            table[index].tlsState = .none
            return false
        }
        poller.remove(table[index].socket)
        table[index].tlsState = .handshake
        waitingHandshakes.append(
            table.id(at: index), from: table[index].connectionInfo.address, at: tickContext.now)
        startHandshakes()
        return true
    }

    private mutating func startHandshakes() {
        while let handshakes, handshakes.hasRoom,
            let id = waitingHandshakes.next(at: tickContext.now, isOpen: { table.index(of: $0) != nil })
        {
            let index: Int = Int(id.slot)
            let number: UInt64 = UInt64(id.slot) << 32 | UInt64(id.generation)
            if handshakes.begin(on: table[index].socket, connection: number) { continue }
            counters.rejected += 1
            remove(index)
        }
    }

    /// Decrypts all TLS records read in this event loop iteration, and appends the resulting requests to
    /// `inbox`. Call it after the last ``handle(_:at:on:into:)``; otherwise the requests are delayed until
    /// the next flush.
    public mutating func decrypt(into inbox: inout [Inbound]) {
        guard !pendingDecryption.isEmpty else { return }
        for position in pendingDecryption.indices {
            if let index = table.index(of: pendingDecryption[position]) { receive(index, into: &inbox) }
        }
        pendingDecryption.removeAll(keepingCapacity: true)
    }

    mutating func dropWithdrawnCertificates(into inbox: inout [Inbound]) {
        remote?.writer.broadcast(.dropWithdrawnCertificates)
        for index in 0..<table.slotCount where table.isOpen(index) && table[index].isCertificateWithdrawn {
            drop(index, into: &inbox)
        }
    }

    /// Resumes the connections whose handshakes have finished, and closes those whose certificates are no
    /// longer accepted.
    mutating func handleFinishedHandshakes(on poller: borrowing Poller, into inbox: inout [Inbound]) {
        handshakes?.finished.drain(into: &finishedHandshakes)
        if handshakes?.takeWithdrawals() == true { dropWithdrawnCertificates(into: &inbox) }
        for end in finishedHandshakes {
            let id = ConnectionID(
                slot: UInt32(end.connection >> 32), generation: UInt32(truncatingIfNeeded: end.connection))
            // The connection may have been closed during the handshake.
            guard let index = table.index(of: id), table[index].tlsState == .handshake else { continue }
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
            let admission = admission(
                for: table[index].connectionInfo, isReserved: table[index].reserved != nil)
            table[index].http.admit(by: admission)
            do throws(SystemError) {
                try poller.add(table[index].socket, token: token(at: index), for: table[index].interest)
            } catch {
                remove(index)
                continue
            }
            schedule(index, table[index].deadline)
        }
        finishedHandshakes.removeAll(keepingCapacity: true)
        startHandshakes()
    }
}

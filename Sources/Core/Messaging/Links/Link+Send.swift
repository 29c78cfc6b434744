// The send and retransmission path of a link.

public import Primitives

extension Link {
    /// Emits the datagrams that are ready to be sent.
    public mutating func flush(at now: Instant, into effects: inout [Effect]) {
        var payload = ByteWriter()
        for message in fairLossQueue {
            pack(message, offset: 0, &payload, into: &effects)
            counters[.fairLoss].sent += 1
            heldBytes -= message.bytes.count
        }
        fairLossQueue.removeAll(keepingCapacity: true)
        if stubbornAt <= now { sendStubborn(at: now, &payload, into: &effects) }
        if peer != nil {
            if lostCount > 0 { retransmitLost(at: now, &payload, into: &effects) }
            sendWaiting(at: now, &payload, into: &effects)
        }
        if payload.count > 0 { emit(&payload, into: &effects) }
        sendHello(at: now, into: &effects)
        let requestsAck = floorAt <= now
        if requestsAck {
            floorAttempts += 1
            floorAt = now + jittered(rtt.timeout(attempts: floorAttempts, options))
        }
        if requestsAck || acknowledgeAt <= now {
            begin(&payload, target: peer ?? 0, requestsAck: requestsAck)
            emit(&payload, into: &effects)
        }
    }

    // MARK: Payloads

    private mutating func begin(_ payload: inout ByteWriter, target: UInt64, requestsAck: Bool = false) {
        payload = ByteWriter(capacity: Datagram.maxContentBytes)
        // The receive window describes messages from the peer's known incarnation. If `target` is a different
        // incarnation, send an empty window instead.
        let isKnown = target == peer
        LinkHeader.write(
            requestsAck: requestsAck, source: incarnation, target: target, floor: isKnown ? base : 1,
            isKnown ? receiveWindow : ReceiveWindow(), to: &payload)
        // Every payload carries an acknowledgement, so no separate one is needed.
        if isKnown {
            unacknowledged = 0
            acknowledgeAt = .never
        }
    }

    private mutating func emit(_ payload: inout ByteWriter, into effects: inout [Effect]) {
        counters.payloadsSent += 1
        effects.append(.transmit(payload.take()))
    }

    private mutating func pack(
        _ message: Outgoing, offset: UInt64, _ payload: inout ByteWriter, into effects: inout [Effect]
    ) {
        if payload.count > 0,
            payload.count + LinkFrame.maxBytes(message.bytes.count) > Datagram.maxContentBytes
        {
            emit(&payload, into: &effects)
        }
        if payload.count == 0 { begin(&payload, target: peer ?? 0) }
        LinkFrame.write(message.guarantee, kind: message.kind, offset: offset, message.bytes, to: &payload)
    }

    /// Sends a hello (the link's handshake message), either in reply to the peer's hello or because messages
    /// are waiting for the handshake.
    private mutating func sendHello(at now: Instant, into effects: inout [Effect]) {
        var payload = ByteWriter()
        if let process = helloTarget {
            helloTarget = nil
            begin(&payload, target: process)
            emit(&payload, into: &effects)
        }
        guard peer == nil, waitingFrom < waiting.count, helloAt <= now else { return }
        hellos += 1
        helloAt = now + jittered(rtt.timeout(attempts: hellos, options))
        begin(&payload, target: 0)
        emit(&payload, into: &effects)
    }

    // MARK: Messages

    private mutating func sendWaiting(
        at now: Instant, _ payload: inout ByteWriter, into effects: inout [Effect]
    ) {
        let limit = min(congestion.bytes, options.maxInFlightBytes)
        while waitingFrom < waiting.count, next - base < UInt64(ReceiveWindow.window) {
            let message = waiting[waitingFrom]
            guard inFlightBytes == 0 || inFlightBytes + message.bytes.count <= limit else { break }
            waitingFrom += 1
            let due = now + jittered(rtt.timeout(attempts: 1, options))
            slots[slotIndex(of: next)] = Slot(message: message, sent: now, due: due, attempts: 1)
            inFlightCount += 1
            inFlightBytes += message.bytes.count
            lossCheckAt = min(lossCheckAt, due)
            counters[message.guarantee].sent += 1
            next += 1
            pack(message, offset: next - 1 - base, &payload, into: &effects)
        }
        guard waitingFrom == waiting.count || waitingFrom > 1_024 else { return }
        waiting.removeFirst(waitingFrom)
        waitingFrom = 0
    }

    /// Retransmits the messages that are considered lost.
    private mutating func retransmitLost(
        at now: Instant, _ payload: inout ByteWriter, into effects: inout [Effect]
    ) {
        for number in base..<next {
            guard lostCount > 0 else { break }
            guard var slot = slots[slotIndex(of: number)], slot.isLost else { continue }
            slot.attempts += 1
            slot.sent = now
            let steady = inFlightCount < Self.thinStreamThreshold ? Self.linearAttempts : 1
            slot.due = now + jittered(rtt.timeout(attempts: slot.attempts - steady + 1, options))
            slot.isLost = false
            lostCount -= 1
            lossCheckAt = min(lossCheckAt, slot.due)
            slots[slotIndex(of: number)] = slot
            counters[slot.message.guarantee].retransmitted += 1
            effects.append(.retransmitted(slot.message.number, attempts: slot.attempts))
            pack(slot.message, offset: number - base, &payload, into: &effects)
        }
    }

    private mutating func sendStubborn(
        at now: Instant, _ payload: inout ByteWriter, into effects: inout [Effect]
    ) {
        stubbornAt = .never
        for index in stubborn.indices {
            if stubborn[index].due <= now {
                stubborn[index].attempts += 1
                let attempts = stubborn[index].attempts
                stubborn[index].due = now + jittered(rtt.timeout(attempts: attempts, options))
                if attempts == 1 {
                    counters[.stubborn].sent += 1
                } else {
                    counters[.stubborn].retransmitted += 1
                    effects.append(.retransmitted(stubborn[index].message.number, attempts: attempts))
                }
                let message = stubborn[index].message
                pack(message, offset: message.number, &payload, into: &effects)
            }
            stubbornAt = min(stubbornAt, stubborn[index].due)
        }
    }

    /// Adds up to 25 % of random jitter, so that the retransmissions of many nodes do not synchronize.
    private mutating func jittered(_ span: Instant.TimeAmount) -> Instant.TimeAmount {
        span + random.next(in: .zero..<Instant.TimeAmount(nanoseconds: max(1, span.nanoseconds / 4)))
    }

    // MARK: Timers

    /// Marks an in-flight message as lost if it has timed out, or if a message sent clearly later was
    /// acknowledged (RFC 8985, section 6.2). At most one congestion window of lost messages is retransmitted
    /// at once.
    mutating func detectLosses(at now: Instant) {
        var budget = congestion.bytes
        var earliest = Instant.never
        let reordering = rtt.reorderingWindow
        for number in base..<next {
            guard var slot = slots[slotIndex(of: number)], !slot.isLost, !slot.isHeld else { continue }
            let isOvertaken = slot.sent + reordering < latestAcknowledged
            var seemsLost = slot.due <= now || isOvertaken
            if isPlanted(.linkNeverRepeats) { seemsLost = false }
            if seemsLost {
                if budget > 0 {
                    budget -= slot.message.bytes.count
                    congestion.recordLoss(sent: slot.sent, at: now)
                    slot.isLost = true
                    lostCount += 1
                } else {
                    slot.due = now + options.minTimeout
                }
                slots[slotIndex(of: number)] = slot
            }
            if !slot.isLost { earliest = min(earliest, slot.due) }
        }
        lossCheckAt = earliest
    }

    /// Drops the messages that have expired.
    mutating func expire(at now: Instant, into effects: inout [Effect]) {
        var earliest = Instant.never
        for number in base..<next {
            guard let slot = slots[slotIndex(of: number)] else { continue }
            if slot.message.expires <= now, let slot = close(number) {
                reportExpired(slot.message, wasSent: true, into: &effects)
            } else {
                earliest = min(earliest, slot.message.expires)
            }
        }
        advanceBase()
        if base > peerNext { floorAt = now }
        var remaining: [Outgoing] = []
        for message in waiting[waitingFrom...] {
            if message.expires <= now {
                heldBytes -= message.bytes.count
                reportExpired(message, wasSent: false, into: &effects)
            } else {
                remaining.append(message)
                earliest = min(earliest, message.expires)
            }
        }
        (waiting, waitingFrom) = (remaining, 0)
        for entry in stubborn where entry.message.expires <= now {
            heldBytes -= entry.message.bytes.count
            reportExpired(entry.message, wasSent: entry.attempts > 0, into: &effects)
        }
        stubborn.removeAll { $0.message.expires <= now }
        for entry in stubborn { earliest = min(earliest, entry.message.expires) }
        expiryAt = earliest
    }

    private mutating func reportExpired(_ message: Outgoing, wasSent: Bool, into effects: inout [Effect]) {
        counters[message.guarantee].expired += 1
        effects.append(.expired(message.number, wasSent: wasSent))
    }
}

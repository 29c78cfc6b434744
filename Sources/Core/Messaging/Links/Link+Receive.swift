// The receive path of a link.

public import Primitives

extension Link {
    /// Handles the payload of a datagram from the peer. Payloads that are malformed or addressed to another
    /// run (incarnation) of this node are counted and ignored.
    public mutating func receive(
        _ payload: ArraySlice<UInt8>, at now: Instant, into effects: inout [Effect]
    ) {
        var reader = ByteReader(payload)
        var frames: [LinkFrame] = []
        let header: LinkHeader
        do throws(ByteReaderError) {
            guard payload.count <= Datagram.maxContentBytes else { throw .malformed }
            header = try LinkHeader(from: &reader)
            while !reader.isAtEnd { frames.append(try LinkFrame(from: &reader, floor: header.floor)) }
            guard isPlausible(header) else { throw .malformed }
        } catch {
            counters.malformed += 1
            return
        }
        var isStale = peer.map { header.source < $0 } ?? false
        if isPlanted(.linkHeedsTheDead) { isStale = false }
        if isStale {
            counters.stale += 1
            return
        }
        counters.payloadsReceived += 1
        let isBound = header.target == incarnation
        if isBound {
            if header.source != peer { connect(header.source, into: &effects) }
            handleAcknowledgements(header, at: now, into: &effects)
            receiveWindow.skip(to: header.floor)
            deliverReleased(into: &effects)
            if header.requestsAck { acknowledgeAt = now }
        } else {
            if header.target != 0 { counters.misaddressed += 1 }
            helloTarget = header.source
        }
        for frame in frames {
            if !frame.message.guarantee.isAcknowledged {
                deliver(frame.message, into: &effects)
            } else if isBound {
                handleReliable(frame, into: &effects)
            }
        }
        if isBound, frames.contains(where: { $0.message.guarantee.isAcknowledged }) {
            scheduleAcknowledgement(at: now)
        }
    }

    /// Returns false if the header acknowledges a message that this process never sent to the peer's process.
    private func isPlausible(_ header: LinkHeader) -> Bool {
        guard header.target == incarnation else { return true }
        if let peer, header.source < peer { return true }
        let end = header.source == peer ? next : 1
        guard header.next <= end else { return false }
        guard let last = header.bitmap.lastIndex(where: { $0 != 0 }) else { return true }
        let bit =
            UInt64(last - header.bitmap.startIndex) * 8 + UInt64(7 - header.bitmap[last].leadingZeroBitCount)
        return header.next + bit < end
    }

    /// Handles the peer's first response, either on a new link or after the peer has restarted.
    private mutating func connect(_ process: UInt64, into effects: inout [Effect]) {
        let isRestart = peer != nil
        peer = process
        effects.append(.connected(isRestart ? .restarted : .answered, incarnation: process))
        guard isRestart else { return }
        if isPlanted(.restartKeepsNumbers) { return }
        counters.restarts += 1
        counters.abandoned += UInt64(receiveWindow.heldCount)
        for number in base..<next {
            guard let slot = close(number) else { continue }
            counters[slot.message.guarantee].lost += 1
            effects.append(.lost(slot.message.number))
        }
        (base, next) = (1, 1)
        lossCheckAt = .never
        latestAcknowledged = Instant(nanoseconds: .min)
        (peerNext, floorAt, floorAttempts) = (1, .never, 0)
        receiveWindow = ReceiveWindow()
        unacknowledged = 0
        acknowledgeAt = .never
    }

    /// Removes the in-flight messages that the header acknowledges, and reports them as acknowledged.
    private mutating func handleAcknowledgements(
        _ header: LinkHeader, at now: Instant, into effects: inout [Effect]
    ) {
        var sample: Instant.TimeAmount?
        var bytes = 0
        func number(_ number: UInt64, _ link: inout Link) {
            guard let slot = link.slots[link.slotIndex(of: number)] else { return }
            if slot.message.guarantee == .fifo, number > header.next {
                link.markHeld(number)
            } else {
                _ = link.close(number)
                link.counters[slot.message.guarantee].acknowledged += 1
                effects.append(.acknowledged(slot.message.number))
            }
            guard !slot.isHeld else { return }
            bytes += slot.message.bytes.count
            guard slot.attempts == 1 else { return }
            sample = now - slot.sent
            link.latestAcknowledged = max(link.latestAcknowledged, slot.sent)
        }
        peerNext = max(peerNext, header.next)
        if peerNext >= base { (floorAt, floorAttempts) = (.never, 0) }
        var end = header.next
        if isPlanted(.linkBelievesTooMuch) { end = next }
        if end > base { for index in base..<end { number(index, &self) } }
        for (index, byte) in header.bitmap.enumerated() where byte != 0 {
            for bit in 0..<8 where byte >> UInt8(bit) & 1 == 1 {
                let candidate = header.next + UInt64(index * 8 + bit)
                if candidate >= base { number(candidate, &self) }
            }
        }
        advanceBase()
        // The peer still waits for a message that has expired.
        if base > peerNext, floorAt == .never { floorAt = now }
        guard bytes > 0 else { return }
        if let sample { rtt.record(sample) }
        congestion.acknowledge(bytes, limit: options.maxInFlightBytes)
        // A bit set in the selective-ack bitmap means that the peer received a later message while an earlier
        // one is missing, so check for losses.
        if header.bitmap.contains(where: { $0 != 0 }) { detectLosses(at: now) }
    }

    /// Handles an incoming message that has the perfect (reliable) or FIFO delivery guarantee, and drops
    /// duplicates.
    private mutating func handleReliable(_ frame: LinkFrame, into effects: inout [Effect]) {
        let (number, message) = (frame.number, frame.message)
        var isDuplicate = receiveWindow.has(number)
        if isPlanted(.linkDeliversTwice) { isDuplicate = false }
        if isDuplicate {
            counters[message.guarantee].duplicates += 1
            acknowledgeAt = Instant(nanoseconds: .min)
            return
        }
        let isInOrder = number == receiveWindow.next
        if message.guarantee == .fifo, !isInOrder,
            receiveWindow.heldBytes + message.bytes.count > options.maxHeldBytes
        {
            counters.overflows += 1
            return
        }
        if receiveWindow.isBelowHighest(number) { counters[message.guarantee].reordered += 1 }
        receiveWindow.record(number)
        var isDeliverable = message.guarantee == .perfect || isInOrder
        if isPlanted(.fifoDoesNotWait) { isDeliverable = true }
        if isDeliverable {
            deliver(message, into: &effects)
        } else {
            receiveWindow.hold(message, as: number)
        }
        if isInOrder { deliverReleased(into: &effects) }
    }

    private mutating func deliverReleased(into effects: inout [Effect]) {
        for message in receiveWindow.release() { deliver(message, into: &effects) }
    }

    private mutating func deliver(_ message: LinkMessage, into effects: inout [Effect]) {
        counters[message.guarantee].delivered += 1
        effects.append(.deliver(message))
    }

    /// Schedules an acknowledgement. It is sent immediately for every second payload, and whenever a sequence
    /// number is missing (RFC 5681, section 4.2). Otherwise it is delayed, so that it can be piggybacked on
    /// an outgoing message.
    private mutating func scheduleAcknowledgement(at now: Instant) {
        unacknowledged += 1
        let isUrgent = unacknowledged >= 2 || receiveWindow.hasGap
        acknowledgeAt = min(acknowledgeAt, isUrgent ? now : now + options.acknowledgementDelay)
    }
}

public import Primitives

// Applies commands. The result depends only on the command and the state, so that replicas agree. A command
// is fully validated before anything changes.

extension Keyspace {
    /// Applies the command of the next log entry. See ``skip(index:term:)`` for the requirement on `index`.
    public mutating func apply(_ command: Command, index: LogIndex, term: Term) -> Outcome {
        apply(encoded: command.encode(), index: index, term: term)
    }

    /// Applies the encoded command of the next log entry, copying only the bytes that are stored.
    ///
    /// A malformed command is rejected and changes nothing. See ``skip(index:term:)`` for the requirement on
    /// `index`.
    public mutating func apply(encoded payload: [UInt8], index: LogIndex, term: Term) -> Outcome {
        guard let outcome = apply(encoded: payload, index: index, term: term, limit: .max) else {
            preconditionFailure(
                "a command was not applied because it changes too many keys, although no limit was set")
        }
        return outcome
    }

    /// Like ``apply(encoded:index:term:)``, but returns nil without applying a command that may change more
    /// than `limit` keys.
    public mutating func apply(
        encoded payload: [UInt8], index: LogIndex, term: Term, limit: Int
    ) -> Outcome? {
        unsafe payload.withUnsafeBytes { bytes in
            do throws(CommandError) {
                let command = try unsafe CommandView(bytes)
                if unsafe changesMore(than: limit, command.operation) { return nil }
                advance(to: index, term, command: payload)
                return unsafe apply(command)
            } catch {
                advance(to: index, term, command: payload)
                return .rejected(.malformedCommand)
            }
        }
    }

    private mutating func apply(_ command: consuming CommandView) -> Outcome {
        lastTime = unsafe max(lastTime, command.time)
        let before = changeCount
        let id = unsafe command.requestID
        let idempotencyKey = unsafe command.idempotencyKey
        var isCopy: Bool = false
        if let stamp = unsafe command.stamp { isCopy = !relayedWrites.admit(stamp, of: id) }
        // An idempotency key has its own record, which also lets a waiting request resume.
        if isCopy, idempotencyKey == nil { return .duplicate }
        let fences = unsafe command.fences
        let outcome: Outcome
        let sender =
            unsafe access.isBootstrapped || idempotencyKey != nil ? principal(named: command.principal) : nil
        if access.isBootstrapped, let sender,
            let denial = unsafe denial(of: command.operation, behind: fences, by: sender.authorizer)
        {
            // A permission error is not stored under the idempotency key, because the caller may have the
            // permission when it retries.
            outcome = .rejected(denial)
        } else if idempotencyKey != nil || coordination.outcomes.count > 0 {
            let principal = sender?.authorizer.owner ?? ""
            if isPlanted(.fencesBeforeOutcomes), let rejection = rejection(of: fences) {
                outcome = .rejected(rejection)
            } else if let known = knownOutcome(of: id, idempotencyKey, principal: principal) {
                outcome = known
            } else if isCopy {
                // The first copy's outcome was provisional, and its client may have been told so.
                return .replayed(.duplicate, original: id)
            } else {
                outcome = unsafe apply(command.operation, behind: fences, id: id, by: sender)
                if let idempotencyKey, !outcome.isProvisional {
                    storeOutcome(outcome, of: id, idempotencyKey, principal: principal)
                }
                if coordination.outcomes.waiting > 0 { coordination.settleOutcomes() }
            }
        } else {
            outcome = unsafe apply(command.operation, behind: fences, id: id, by: sender)
        }
        coordination.storeTaskCounts()
        if id != .none {
            requests.append(
                RequestRecord(
                    id: id, index: appliedIndex, term: appliedTerm, revision: revision,
                    status: outcome.status))
        }
        freeHistory(added: changeCount - before)
        return outcome
    }

    private mutating func apply(
        _ operation: consuming OperationView, behind fences: [Fence], id: RequestID,
        by sender: ResolvedPrincipal?
    ) -> Outcome {
        if !fences.isEmpty, let rejection = rejection(of: fences) { return .rejected(rejection) }
        return unsafe apply(operation, id: id, by: sender)
    }

    private mutating func apply(
        _ operation: consuming OperationView, id: RequestID, by sender: ResolvedPrincipal?
    ) -> Outcome {
        if hasStorageLimits, let rejection = unsafe quotaRejection(of: operation) {
            return .rejected(rejection)
        }
        switch unsafe consume operation {
        case .put(let put, let condition, let returnPrevious):
            return unsafe self.put(put, condition, returnPrevious: returnPrevious)
        case .delete(let key, let condition, let returnPrevious, let mustExist):
            if condition == nil { endDelays(ofKey: unsafe Array(key), isConditional: false) }
            return unsafe delete(key, condition, returnPrevious: returnPrevious, mustExist: mustExist)
        case .deleteRange(let start, let end):
            return unsafe deleteRange(start, end)
        case .increment(let key, let by):
            return unsafe increment(key, by: by)
        case .batch(let puts, let createOnly):
            return unsafe batch(puts, createOnly: createOnly)
        case .compact(let target):
            return compact(target)
        case .transaction(let transaction):
            return apply(transaction)
        case .leasedPut(let put, let condition, let returnPrevious, let lease):
            return unsafe self.put(put, condition, returnPrevious: returnPrevious, lease: lease)
        case .coordinate(let command):
            if sizeLimit.isSet, let rejection = sizeRejection(of: command) { return .rejected(rejection) }
            if let sender, sender.authorizer.isKnown, sender.authorizer.checksOwners { self.sender = sender }
            defer { self.sender = nil }
            return apply(command, id: id, term: appliedTerm)
        }
    }

    // MARK: Operations

    mutating func put(_ put: PutView, _ condition: Precondition?, returnPrevious: Bool) -> Outcome {
        if let condition, let rejection = unsafe rejection(of: condition, for: put.key) {
            return .rejected(rejection)
        }
        revision = revision.next
        let written = unsafe write(key: put.key, value: put.value, type: put.type)
        let previous = unsafe returnPrevious ? written.old.map { unsafe Row($0).item } : nil
        return .put(
            PutOutcome(
                revision: revision, createRevision: written.createRevision,
                version: written.version, previous: previous))
    }

    private mutating func put(
        _ put: PutView, _ condition: Precondition?, returnPrevious: Bool, lease: LeaseChoice
    ) -> Outcome {
        if let condition, let rejection = unsafe rejection(of: condition, for: put.key) {
            return .rejected(rejection)
        }
        if let rejection = unsafe rejection(of: lease, for: put.key) { return .rejected(rejection.ofPut) }
        if condition != nil {
            do {
                try checkLockDelay(ofConditionalPut: unsafe Array(put.key), lease: lease)
            } catch { return .rejected(error) }
        }
        let id = unsafe leaseID(lease, for: put.key, isConditional: condition != nil)
        return unsafe self.put(put, under: id, returnPrevious: returnPrevious)
    }

    /// Writes a value and attaches it to the lease with this id, which must exist, or to none.
    mutating func put(_ put: PutView, under id: String?, returnPrevious: Bool) -> Outcome {
        revision = revision.next
        var text = id ?? ""
        let written = text.withUTF8 { lease in
            unsafe write(
                key: put.key, value: put.value, type: put.type, lease: UnsafeRawBufferPointer(lease))
        }
        let previous = unsafe returnPrevious ? written.old.map { unsafe Row($0).item } : nil
        return .put(
            PutOutcome(
                revision: revision, createRevision: written.createRevision, version: written.version,
                previous: previous,
                lease: unsafe written.keptSession ? written.old.flatMap { unsafe Row($0).lease } : id))
    }

    mutating func delete(
        _ key: UnsafeRawBufferPointer, _ condition: Precondition?, returnPrevious: Bool, mustExist: Bool
    ) -> Outcome {
        if let condition, let rejection = unsafe rejection(of: condition, for: key) {
            return .rejected(rejection)
        }
        let exists: Bool = unsafe current.find(SearchKey(key)) != nil
        guard exists || !mustExist else { return .rejected(.keyNotFound) }
        guard exists else { return .deleted(count: 0, revision: revision, previous: nil) }
        revision = revision.next
        let old = unsafe erase(key)
        return unsafe .deleted(count: 1, revision: revision, previous: returnPrevious ? Row(old).item : nil)
    }

    mutating func deleteRange(
        _ start: UnsafeRawBufferPointer, _ end: UnsafeRawBufferPointer?
    ) -> Outcome {
        var removed: [DeletedRecords] = []
        if unsafe end.map({ unsafe SearchKey.compare(start, $0) < 0 }) ?? true {
            let end = unsafe end.map { unsafe SearchKey($0) }
            removed = unsafe current.removeAll(
                from: SearchKey(start), to: end, inPartsOf: max(limits.deletionBatchSize, 1)
            ).map { unsafe DeletedRecords($0) }
        }
        if !removed.isEmpty { revision = revision.next }
        var (count, leased) = (0, 0)
        for records in removed {
            count += records.count
            records.forEach {
                retire($0)
                if $0.leaseCount > 0 { leased += 1 }
            }
        }
        if leased > 0 { detach(removed, leased: leased) }
        recordChange(deleted: removed, count: count)
        return .deleted(count: count, revision: revision, previous: nil)
    }

    mutating func increment(_ key: UnsafeRawBufferPointer, by: Int64) -> Outcome {
        let sum: Int64
        switch unsafe self.sum(of: key, by) {
        case .success(let number): sum = number
        case .failure(let rejection): return .rejected(rejection)
        }
        revision = revision.next
        var text = String(sum)
        let keepsLease: Bool = rules.keepsLeaseOnIncrement
        let written = text.withUTF8 {
            unsafe write(key: key, value: UnsafeRawBufferPointer($0), keepsLease: keepsLease)
        }
        return .incremented(value: sum, revision: revision, version: written.version)
    }

    /// Returns the value that an increment would produce.
    func sum(of key: UnsafeRawBufferPointer, _ by: Int64) -> Result<Int64, Rejection> {
        var number: Int64 = 0
        if let record = unsafe current.find(SearchKey(key))?.takeUnretainedValue() {
            guard let value = unsafe parseInteger(record.value) else { return .failure(.notAnInteger) }
            number = value
        }
        let (sum, overflow) = number.addingReportingOverflow(by)
        return overflow ? .failure(.overflow) : .success(sum)
    }

    /// Parses decimal digits with an optional minus sign. Returns nil for other text or on overflow.
    private func parseInteger(_ text: UnsafeRawBufferPointer) -> Int64? {
        let isNegative = unsafe text.first == UInt8(ascii: "-")
        let digits = unsafe text.dropFirst(isNegative ? 1 : 0)
        guard unsafe !digits.isEmpty else { return nil }
        var number: Int64 = 0
        for index in unsafe digits.indices {
            let character = unsafe digits[index]
            guard case 48...57 = character else { return nil }
            let digit = Int64(character - 48)
            let (tenfold, overflow) = number.multipliedReportingOverflow(by: 10)
            let (next, overflowAgain) = tenfold.addingReportingOverflow(isNegative ? -digit : digit)
            if overflow || overflowAgain { return nil }
            number = next
        }
        return number
    }

    /// Applies a batch of puts at one revision. The puts are applied in key order, because the event log
    /// requires the changes of a revision to be sorted by key.
    private mutating func batch(_ puts: [PutView], createOnly: Bool) -> Outcome {
        var order = unsafe puts.indices.sorted { a, b in
            let order = unsafe SearchKey.compare(puts[a].key, puts[b].key)
            return order == 0 ? a < b : order < 0
        }
        if isPlanted(.appliesInHashOrder) { order = Array(Set(order)) }
        let next = revision.next
        var results = unsafe [BatchResult](repeating: .put(next), count: puts.count)
        var isChanged = false
        for (position, index) in order.enumerated() {
            let put = unsafe puts[index]
            let isRepeatedLater =
                unsafe position + 1 < order.count
                && SearchKey.compare(puts[order[position + 1]].key, put.key) == 0
            if createOnly, unsafe current.find(SearchKey(put.key)) != nil {
                results[index] = .exists
                if isPlanted(.stopsBatchHalfway) { break }
            } else if createOnly || !isRepeatedLater {
                revision = next
                isChanged = true
                _ = unsafe write(key: put.key, value: put.value, type: put.type)
            }
        }
        // Not shipped: a failure would stop every replica, and again whenever the log is replayed.
        assert(isChanged == (revision == next))
        return .batch(results, revision: revision)
    }

    private mutating func compact(_ target: Revision) -> Outcome {
        guard target >= firstRetainedRevision else {
            return .rejected(.compacted(compact: compactRevision, current: revision))
        }
        guard target <= revision else { return .rejected(.futureRevision(current: revision)) }
        setCompactRevision(target)
        return .compacted(target)
    }

    // MARK: Single-key changes

    func rejection(of condition: Precondition, for key: UnsafeRawBufferPointer) -> Rejection? {
        let record = unsafe current.find(SearchKey(key))?.takeUnretainedValue()
        let holds =
            switch condition {
            case .revision(let revision): record?.modRevision == revision
            case .absent: record == nil
            case .exists: record != nil
            }
        return holds ? nil : .preconditionFailed(current: record?.modRevision)
    }

    /// The result of a write, including the key's previous version, which the revision history now owns.
    @safe struct Written {
        let createRevision: Revision
        let version: UInt64
        let old: Unmanaged<Record>?
        /// Whether a Consul session took the place of the requested lease.
        let keptSession: Bool
    }

    /// Writes a value, optionally with a lease, at ``revision``, which the caller has already incremented.
    mutating func write(
        key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer, type: UnsafeRawBufferPointer? = nil,
        lease: UnsafeRawBufferPointer? = nil, keepsSession: Bool = true, keepsLease: Bool = false
    ) -> Written {
        var type: UnsafeRawBufferPointer? = unsafe type
        var lease: UnsafeRawBufferPointer? = unsafe lease
        let slot = unsafe current.position(at: SearchKey(key))
        let old = unsafe current.element(at: slot)
        var (createRevision, version) = (revision, UInt64(1))
        var oldLease: UnsafeRawBufferPointer?
        logicalBytes += value.count
        if let old = unsafe old {
            unsafe old._withUnsafeGuaranteedRef { old in
                createRevision = old.createRevision
                version = old.version + 1
                logicalBytes -= old.valueCount
                if old.leaseCount > 0 { unsafe oldLease = unsafe old.lease }
                countAsHistory(old)
            }
        } else {
            logicalBytes += key.count
        }
        if keepsLease { unsafe lease = unsafe oldLease }
        var keptSession: Bool = false
        if keepsSession, let held = unsafe oldLease,
            unsafe outlastsPut(lease: held)
        {
            keptSession = true
            unsafe lease = unsafe held
            // Consul's clients recognise a lock by its flags.
            let attributes: UnsafeRawBufferPointer? = unsafe old?.takeUnretainedValue().type
            if unsafe attributes?.first == KeyAttributes.marker { unsafe type = unsafe attributes }
        }
        if !quotas.isEmpty {
            let before = unsafe old?._withUnsafeGuaranteedRef { $0.keyCount + $0.valueCount } ?? 0
            unsafe recordGrowth(of: key, by: key.count + value.count - before)
        }
        let record = unsafe Record.make(
            key: key, value: value, createRevision: createRevision, modRevision: revision,
            version: version, lease: lease, type: type, eventSlot: events.nextSlot)
        let replaced: Unmanaged<Record>? = unsafe current.exchange(record, at: slot)
        if unsafe oldLease != nil || lease != nil { unsafe moveKey(key, from: oldLease, to: lease) }
        unsafe recordChange(written: record, over: replaced)
        return unsafe Written(
            createRevision: createRevision, version: version, old: old, keptSession: keptSession)
    }

    private mutating func moveKey(
        _ key: UnsafeRawBufferPointer, from old: UnsafeRawBufferPointer?, to new: UnsafeRawBufferPointer?
    ) {
        let new = unsafe new ?? UnsafeRawBufferPointer(start: nil, count: 0)
        if let old = unsafe old, unsafe !old.elementsEqual(new) { unsafe detach(key, fromLease: old) }
        if new.count > 0 {
            unsafe coordination.set(RowKey(.leasedKey, String(decoding: new, as: UTF8.self), key))
        }
    }

    /// Deletes an existing key at ``revision``, which the caller has already incremented.
    mutating func erase(_ key: UnsafeRawBufferPointer) -> Unmanaged<Record> {
        let old = unsafe current.removeExisting(at: SearchKey(key))
        unsafe old._withUnsafeGuaranteedRef { old in
            retire(old)
            if old.leaseCount > 0 { unsafe detach(key, fromLease: old.lease) }
        }
        unsafe recordChange(deleted: old, tombstone: Record.tombstone(key: key, modRevision: revision))
        return unsafe old
    }

    /// Updates the size totals for a deleted key: moves its size from the live data to the revision history,
    /// and adds the size of its tombstone. `causeCount` is the length of the lease id stored in the
    /// tombstone, if any.
    mutating func retire(_ old: Record, causeCount: Int = 0) {
        let size = old.keyCount + old.valueCount
        logicalBytes -= size
        if !quotas.isEmpty { unsafe recordGrowth(of: old.key, by: -size) }
        countAsHistory(old)
        historyBytes += Record.overhead + old.keyCount + causeCount
        historyCount += 1
    }

    /// Adds a superseded version to the size totals of the revision history.
    mutating func countAsHistory(_ record: Record) {
        historyBytes += record.cost
        historyCount += 1
    }
}

import Admission
import Primitives
import Store

/// Serves `parley import --from-etcd` and `export --to-etcd`. etcd has no such service.
struct MigrationService {
    let executor: CallExecutor

    func serve(_ call: EtcdCall, _ fields: MessageReader) throws(EtcdError) {
        guard call.method == .identity else { return try importKeys(call, fields) }
        executor.read(call) {
            let history = executor.replica.keyspace.historyID
            executor.respond(call) { $0.string(2, "history", history?.description ?? "") }
        }
    }

    private func importKeys(_ call: EtcdCall, _ fields: MessageReader) throws(EtcdError) {
        var action = ImportKeys()
        action.items = try fields.messages(1, "kvs", Self.item)
        action.items.sort { $0.key.lexicographicallyPrecedes($1.key) }
        for lease in try fields.messages(2, "leases", { $0 }) {
            action.leases.append(try LeaseService.settings(lease))
        }
        action.sourceRevision = Revision(try fields.uint64(3, "source_revision"))
        let expected = try fields.uint64(4, "expected_revision")
        if expected > 0 { action.expectedRevision = Revision(expected) }
        let maxValueBytes: Int = max(SizeLimits.valueBytes, executor.limits.requestBytes)
        guard action.storedBytes <= SizeLimits.keyBytes + maxValueBytes,
            action.items.allSatisfy({ $0.valueCount <= maxValueBytes })
        else { throw .requestTooLarge }
        guard action.isValid else {
            throw .invalidArgument(
                "an import has a repeated key, an unlisted lease or inconsistent revisions")
        }
        call.audit(keys: action.items.map(\.key))
        call.auditDetails.changedKeys = action.items.reduce(into: ChangedKeys()) { $0.add($1.key) }
        executor.authorize(call, action.permissions) {
            executor.write(call, action: action) { executor.respond(call, at: $0.revision) }
        }
    }

    private static func item(_ fields: MessageReader) throws(EtcdError) -> Item {
        let (key, lease) = (try fields.bytes(1, "key"), try fields.int64(6, "lease"))
        try validate(key: key)
        return Item(
            key: key, value: try fields.bytes(5, "value"),
            createRevision: Revision(try fields.uint64(2, "create_revision")),
            modRevision: Revision(try fields.uint64(3, "mod_revision")),
            version: try fields.uint64(4, "version"), lease: lease == 0 ? nil : LeaseNumber.id(of: lease))
    }
}

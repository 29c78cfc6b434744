import ArgumentParser
import Backups
import CLISupport
import Glibc
import JSON
import ParleyClient
import Primitives

struct ListBackups: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "list",
        abstract: "Show the times to which each namespace can be restored. Needs no cluster.",
        discussion: """
              parley backup list /mnt/backups
              parley backup list s3://my-bucket/parley

            A span ends at the last time for which the files confirm that they have every write. Each \
            restore of a cluster or a namespace begins a new history.
            """)

    @Argument(help: "The directory or bucket of --backup-to.") var location: String
    @Flag(help: "Print JSON instead of a table.") var json = false
    @OptionGroup var readOptions: BackupReadOptions

    func run() throws {
        let repository: BackupRepository = try readOptions.repository(location)
        let inventory: (stores: [StoreInventory], warnings: [String])
        do throws(BackupReadError) { inventory = try repository.inventory() } catch {
            throw CommandFailure(error)
        }
        if json { printJSON(inventory.stores) } else { printTable(inventory.stores) }
        for warning in inventory.warnings {
            Terminal.write("parley: warning: \(warning)\n", to: STDERR_FILENO)
        }
    }

    private func printTable(_ stores: [StoreInventory]) {
        var rows: [[String]] = [["NAMESPACE", "HISTORY", "STATE", "FROM", "TO", "GAPS", "SIZE", "PARENT"]]
        var notes: [String] = []
        for store in stores {
            let name: String = Terminal.printable(Array(store.name.utf8))
            let history: String = store.history?.description ?? "-"
            rows.append([
                name, history, store.state.rawValue, store.spans.first?.lowerBound.rfc3339 ?? "-",
                store.spans.last?.upperBound.rfc3339 ?? "-", "\(gaps(of: store).count)",
                ProgressReporter.size(store.bytes), store.parent?.description ?? "-",
            ])
            notes += gaps(of: store).map {
                "\(name) (\(history)): gap from \($0.from.rfc3339) to \($0.to.rfc3339)"
            }
            if let problem = store.problem {
                notes.append("\(name) (\(history)): \(Terminal.printable(Array(problem.utf8)))")
            }
        }
        Terminal.write(Terminal.table(rows), to: STDOUT_FILENO)
        for note in notes { Terminal.line(note) }
    }

    private func printJSON(_ stores: [StoreInventory]) {
        let document: [UInt8] = jsonObject { json in
            json.name("items")
            json.beginArray()
            for store in stores { write(store, to: &json) }
            json.endArray()
        }
        Terminal.line(String(decoding: document, as: UTF8.self))
    }

    private func write(_ store: StoreInventory, to json: inout JSONWriter) {
        json.beginObject()
        json.field("namespace", store.namespace)
        if let shard = store.shard { json.field("shard", shard) }
        if let history = store.history { json.field("history", history.description) }
        if let parent = store.parent { json.field("parent", parent.description) }
        json.field("state", store.state.rawValue)
        if let first = store.spans.first, let last = store.spans.last {
            json.field("from", first.lowerBound.rfc3339)
            json.field("to", last.upperBound.rfc3339)
        }
        json.name("gaps")
        json.beginArray()
        for gap in gaps(of: store) {
            json.beginObject()
            json.field("from", gap.from.rfc3339)
            json.field("to", gap.to.rfc3339)
            json.endObject()
        }
        json.endArray()
        json.name("nodes")
        json.value(.array(store.nodes.map { .string($0) }))
        json.field("bytes", store.bytes)
        if let problem = store.problem { json.field("problem", problem) }
        json.endObject()
    }

    private func gaps(of store: StoreInventory) -> [(from: WallTime, to: WallTime)] {
        zip(store.spans, store.spans.dropFirst()).map { ($0.upperBound, $1.lowerBound) }
    }
}

import Apply
import ArgumentParser
import CLISupport
import Commands
import ParleyClient

struct ApplyCommand: ParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "apply", abstract: "Make the cluster's settings match YAML or JSON files.",
        discussion: """
              parley apply -f teams/
              parley apply -f teams/ --prune
              parley apply -f teams/ --dry-run --exit-code

            A file has any of owner, namespace, issuers, roles, users, bindings, limits, quotas, queues, \
            topics, schedules, keys and removed:
              owner: platform
              namespace: {name: shop}
              queues: {orders: {max_attempts: 5}}
              keys: {config/version: 1.10}
              removed: {keys: [config/old]}

            Validates all files, lists what it will create (+), update (~) and delete (-), and writes only \
            that. It changes only what the files' owners own, and asks before it deletes what is not listed \
            in removed. Repeat an interrupted command.
            """)

    @Option(
        name: [.short, .long], parsing: .upToNextOption,
        help: ArgumentHelp(
            "A file, a directory, or - for standard input. Can be repeated.", valueName: "path"))
    var file: [String]
    @Flag(help: "Only list the changes.") var dryRun: Bool = false
    @Flag(help: "With --dry-run, exit with 4 if there are changes.") var exitCode: Bool = false
    @Flag(
        help: "Delete what the files' owners own and no longer declare, except namespaces, queues and topics."
    )
    var prune: Bool = false
    @Flag(help: "Take over the declared resources that have another owner, or none.") var adopt: Bool = false
    @Flag(help: "Delete without asking, even what is not listed in removed.") var yes: Bool = false
    @OptionGroup(title: "Connection") var connection: ClientOptions

    func validate() throws {
        if exitCode, !dryRun { throw ValidationError("--exit-code needs --dry-run") }
    }

    func run() throws {
        let client: ClusterClient<CurlTransport> = try connection.client()
        // The files must mean the same in every shell, so only the option counts.
        let manifest: Manifest = try Manifest(paths: file, namespace: connection.explicitNamespace)
        if connection.explicitNamespace == nil, let ambient = client.endpoints[0].namespace,
            ambient != "default",
            manifest.usesFallbackNamespace
        {
            printWarning("documents without a 'namespace' are for default, not for '\(ambient)': use --ns")
        }
        let run: ApplyRun = try ApplyRun(manifest, on: Cluster(client), prunes: prune, adopts: adopt) {
            printWarning($0)
        }
        // Piping the list into `head` must not skip the writes, or hide drift.
        Terminal.continuesOnBrokenPipe = true
        Terminal.line(connection.json ? run.json : run.difference)
        let unconfirmed: String? = yes ? nil : run.unconfirmedDeletions
        if dryRun, let unconfirmed {
            printWarning("deleting \(unconfirmed) needs a confirmation, or an entry in 'removed'")
        }
        if exitCode, run.hasChanges {
            throw CommandFailure(.preconditionFailed, "the cluster differs from the files")
        }
        try run.checkAdministrator()
        guard !dryRun else { return }
        try run.checkPermissions()
        if let unconfirmed {
            try confirm(
                "Delete \(unconfirmed)?",
                alternative: "list in 'removed' what you mean to delete: \(unconfirmed)")
        }
        try run.write()
    }
}

struct ExportSettingsCommand: ParsableCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "export-settings", abstract: "Print the cluster's settings in the format of apply.",
        discussion: """
              parley export-settings > cluster.yaml
              parley export-settings --ns shop --json

            Omits passwords, tokens and keys. With a namespace, prints only its own settings, quotas, \
            queues, topics and schedules.
            """)

    @OptionGroup(title: "Connection") var connection: ClientOptions

    func run() throws {
        let client: ClusterClient<CurlTransport> = try connection.client()
        let export: SettingsExport = try SettingsExport(
            of: Cluster(client), namespace: client.endpoints[0].namespace)
        for warning in export.warnings { printWarning(warning) }
        Terminal.line(connection.json ? export.json : export.yaml)
    }
}

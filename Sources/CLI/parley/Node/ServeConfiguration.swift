// Builds a node's configuration from flags and the environment, or fails with a one-line error.

import CLISupport
import Commands
import Glibc
import Logging
import Messaging
import NodeServices
import NodeSettings
import ParleyClient
import Platform
import Primitives
import Security
import Telemetry

extension Serve.Identity {
    /// Returns a configuration with the node's identity and membership, from the flags and the environment.
    func configuration(
        _ environment: Environment, scheme: String = "http", joinURLs: [String] = [],
        urls: NodeURLs = .literal
    ) throws(CommandFailure) -> NodeConfiguration {
        let name = try required(environment.value(name, "PARLEY_NAME"), "--name", "PARLEY_NAME")
        guard Serve.isNodeName(name) else {
            throw .usage(
                "--name \"\(name)\": the name must have 1 to 63 letters, digits, dots, hyphens or underscores"
            )
        }
        var list = try urls.completing(try environment.value(cluster, "PARLEY_CLUSTER"), of: "--cluster")
        let advertise = try urls.completing(
            try environment.value(advertise, "PARLEY_ADVERTISE"), of: "--advertise")
        var ownURL: String? = advertise
        if let list, let own = try Serve.members(list).first(where: { $0.name == name }) { ownURL = own.url }
        let listen = try environment.value(listen, "PARLEY_LISTEN") ?? urls.listenAddress(for: ownURL)
        guard let address = SocketAddress.split(listen) else {
            throw .usage("--listen \"\(listen)\" is not of the form host:port")
        }
        let directory = try required(
            environment.value(dataDir, "PARLEY_DATA_DIR"), "--data-dir", "PARLEY_DATA_DIR")
        let host =
            address.host.isEmpty
            ? "127.0.0.1" : address.host.contains(":") ? "[\(address.host)]" : address.host
        let singleMember = "\(name)=\(scheme)://\(host):\(address.port)"
        var (members, joinURLs) = (try Serve.members(list ?? singleMember), joinURLs)
        if !members.contains(where: { $0.name == name }) {
            guard !joinURLs.isEmpty else {
                let names = members.map(\.name).joined(separator: ", ")
                throw .usage(
                    "--cluster names \(names), but this node's --name is \(name); a node that is not listed "
                        + "needs --join")
            }
            // This node is not in `--cluster`, but the members listed there can add it, so also try to join
            // through them.
            joinURLs += members.map(\.url).filter { !joinURLs.contains($0) }
            (list, members) = (nil, try Serve.members(singleMember))
        }
        if let advertise, Endpoint(advertise) == nil {
            throw .usage("--advertise \"\(advertise)\" is not of the form http://host:port")
        }
        var configuration = NodeConfiguration(
            name: name, listen: listen, dataDirectory: directory, members: members)
        configuration.joinURLs = joinURLs
        configuration.isListed = list != nil
        // Ignore an unreadable token here, because an existing member needs none to rejoin. A new node does
        // need it, and fails later when it asks to be added.
        configuration.joinAuthorization = { [url = members.first?.url] in
            try? environment.endpoints(url).first?.credentials.first?.value
        }
        configuration.guessesURL = list == nil && ["", "0.0.0.0", "::"].contains(address.host)
        configuration.advertise = advertise.flatMap { Endpoint($0)?.url }
        if let name = try environment.value(clusterName, "PARLEY_CLUSTER_NAME") {
            configuration.clusterName = name
        }
        if let path = try environment.value(clusterKeyFile, "PARLEY_CLUSTER_KEY_FILE") {
            do throws(StartError) {
                configuration.clusterKeys = try readClusterKeys(path)
            } catch {
                throw .usage(error.message)
            }
            configuration.clusterKeyFile = path
        }
        if let level = try environment.value(maxLevel, "PARLEY_MAX_LEVEL") {
            let (oldest, newest): (FormatLevel, FormatLevel) = (.oldestServed, .newest)
            guard (oldest...newest).contains(FormatLevel(level)) else {
                let step: String =
                    OlderPeers.includes(FormatLevel(level)) ? "; \(OlderPeers.upgradeStep)" : ""
                throw .usage("--max-level \(level): this release supports \(oldest) to \(newest)\(step)")
            }
            configuration.maxFormatLevel = FormatLevel(level)
        }
        return configuration
    }

    private func required(
        _ value: String?, _ flag: String, _ variable: String
    ) throws(CommandFailure) -> String {
        guard let value, !value.isEmpty else { throw .usage("\(flag) (or \(variable)) is needed") }
        return value
    }
}

extension Serve.Encryption {
    /// Returns the TLS files from the flags and the environment; nil if there are none.
    func files(_ environment: Environment, isCertified: Bool = false) throws(CommandFailure) -> TLSFiles? {
        let certificate = try environment.value(tlsCert, "PARLEY_TLS_CERT")
        let key = try environment.value(tlsKey, "PARLEY_TLS_KEY")
        let clients = try environment.value(tlsClientCa, "PARLEY_TLS_CLIENT_CA")
        let authorities = try environment.value(tlsCa, "PARLEY_TLS_CA")
        let peerNames = environment.list(tlsPeerName, "PARLEY_TLS_PEER_NAME")
        let hasSecret: Bool = try secretPath(environment) != nil || isCertified
        let hasOnlySecret: Bool = hasSecret && certificate == nil && key == nil
        guard hasOnlySecret || certificate != nil && key != nil else {
            guard certificate == nil, key == nil, clients == nil, authorities == nil, peerNames.isEmpty else {
                throw .usage("TLS needs both --tls-cert and --tls-key")
            }
            return nil
        }
        var files = TLSFiles(certificate: certificate ?? "", key: key ?? "")
        files.clientAuthorities = clients
        files.authorities = authorities
        files.peerNames = peerNames
        return files
    }
}

extension Serve.LogSettings {
    /// Returns the settings that apply to the whole process rather than to the node.
    func processSettings(
        _ environment: Environment
    ) throws(CommandFailure) -> (format: LogFormat, exitsWithStdin: Bool) {
        (
            try environment.value(logFormat, "PARLEY_LOG_FORMAT") ?? .text,
            try environment.flag(exitWithStdin, "PARLEY_EXIT_WITH_STDIN")
        )
    }

    /// Returns the audit log settings; nil if there is no audit log file.
    fileprivate func audit(_ environment: Environment) throws(CommandFailure) -> AuditLog? {
        let size = try environment.value(auditLogSize, "PARLEY_AUDIT_LOG_SIZE")
        guard let path = try environment.value(auditLog, "PARLEY_AUDIT_LOG") else {
            guard size == nil else { throw .usage("--audit-log-size needs --audit-log") }
            return nil
        }
        guard !path.isEmpty else { throw .usage("--audit-log needs a file name") }
        guard let size else { return AuditLog(path: path) }
        if size.bytes == 0 { return AuditLog(path: path, maxBytes: .max) }
        guard size.bytes >= 1 << 20 else { throw .usage("--audit-log-size must be at least 1MiB, or 0") }
        return AuditLog(path: path, maxBytes: size.bytes)
    }
}

extension TLSFiles {
    /// Copies the TLS file paths into environment variables. A joining node connects as a client, and clients
    /// read their TLS files from the environment.
    func exportToEnvironment() {
        useClusterCertificateForJoining()
        guard hasOwnCertificate else { return }
        if let authorities = authorities ?? clientAuthorities { setenv("PARLEY_CA", authorities, 0) }
        setenv("PARLEY_CLIENT_CERT", certificate, 0)
        setenv("PARLEY_CLIENT_KEY", key, 0)
    }
}

extension Serve {
    /// Returns the configuration that the flags and the environment specify.
    func configuration(_ environment: Environment) throws(CommandFailure) -> NodeConfiguration {
        let isCertified: Bool = try isCertifiedByCluster(environment)
        let files = try encryption.files(environment, isCertified: isCertified)
        let urls: NodeURLs = try isCertified ? .secure : encryption.urls(environment)
        var configuration = try identity.configuration(
            environment, scheme: files == nil ? "http" : "https",
            joinURLs: try joining.urls(environment, urls), urls: urls)
        configuration.replaces = try environment.value(joining.replace, "PARLEY_REPLACE")
        configuration.isOrchestrated = try environment.flag(joining.orchestrated, "PARLEY_ORCHESTRATED")
        if let zone = try environment.value(joining.zone, "PARLEY_ZONE") {
            do throws(StartError) { try configuration.setZone(zone) } catch { throw .usage(error.message) }
        }
        configuration.tls = files
        configuration.tls?.hasClusterKey = configuration.clusterKeyFile != nil
        configuration.allowsInsecure = try environment.flag(encryption.allowInsecure, "PARLEY_ALLOW_INSECURE")
        let heartbeat = try span(
            environment, timing.heartbeatInterval, "--heartbeat-interval", .milliseconds(100))
        let election = try span(environment, timing.electionTimeout, "--election-timeout", .milliseconds(500))
        guard election.nanoseconds / 3 >= heartbeat.nanoseconds else {
            throw .usage("--election-timeout must be at least three times --heartbeat-interval")
        }
        configuration.heartbeat = heartbeat
        configuration.electionTimeout = election
        configuration.dnsPort = try dns.port(environment, electionTimeout: election)
        try consul.apply(to: &configuration, environment)
        try authentication.apply(to: &configuration, environment)
        configuration.etcdPorts = try etcd.ports(environment)
        try withStartErrors { () throws(StartError) in try configuration.validateListeners() }
        configuration.allowHosts = environment.list(http.allowHost, "PARLEY_ALLOW_HOST")
        if let host = configuration.allowHosts.first(where: { $0.contains(where: "*/ ".contains) }) {
            throw .usage("--allow-host \"\(host)\" is not a host name such as parley.example")
        }
        configuration.corsOrigins = environment.list(http.corsOrigin, "PARLEY_CORS_ORIGIN")
        try configureChecks(&configuration, environment)
        if let level = try environment.value(logging.logLevel, "PARLEY_LOG_LEVEL") {
            configuration.logLevel = level.rawValue
        }
        try configureBackups(&configuration, environment)
        configuration.auditLog = try logging.audit(environment)
        configuration.enablesFaults = try environment.flag(logging.enableFaults, "PARLEY_ENABLE_FAULTS")
        if let size = try environment.value(timing.snapshotLogSize, "PARLEY_SNAPSHOT_LOG_SIZE") {
            guard size.bytes >= 1 << 20 else { throw .usage("--snapshot-log-size must be at least 1MiB") }
            configuration.checkpointLogBytes = size.bytes
        }
        configuration.memoryLimit = try Self.memoryLimit(resources.memoryLimit, environment)
        configuration.etcdOptions = try etcd.options(environment, memory: configuration.memory)
        if let connections = try environment.value(http.maxConnections, "PARLEY_MAX_CONNECTIONS") {
            guard (1...1_000_000).contains(connections) else {
                throw .usage("--max-connections \(connections): it must be from 1 to 1000000")
            }
            configuration.httpMaxConnections = connections
        }
        configuration.threads = try threads(environment)
        try encryption.applySecret(to: &configuration, environment)
        return configuration
    }

    private func threads(_ environment: Environment) throws(CommandFailure) -> Int {
        guard let count = try environment.value(http.threads, "PARLEY_THREADS") else {
            return ThreadCount.standard(cores: Processors.available())
        }
        let range: ClosedRange<Int> = ThreadCount.range
        guard range.contains(count) else {
            throw .usage("--threads \(count): it must be from \(range.lowerBound) to \(range.upperBound)")
        }
        return count
    }

    static func memoryLimit(_ flag: ByteSize?, _ environment: Environment) throws(CommandFailure) -> Int? {
        guard let size = try environment.value(flag, "PARLEY_MEMORY_LIMIT") else { return nil }
        guard size.bytes >= 64 << 20 else { throw .usage("--memory-limit must be at least 64MiB") }
        return size.bytes
    }

    private func configureBackups(_ configuration: inout NodeConfiguration, _ environment: Environment)
        throws(CommandFailure)
    {
        let isOff: Bool = try environment.value(backups.backupTo, "PARLEY_BACKUP_TO") == "off"
        configuration.backups = NodeBackups(isOff ? nil : try scheduledBackups(environment), isOff: isOff) {
            environment[$0]?.trimmingWhitespace()
        }
        var standby: StandbySettings = StandbySettings()
        standby.identityFiles =
            try environment.value(backups.standbyIdentity, "PARLEY_STANDBY_IDENTITY").map { [$0] } ?? []
        if let text = try environment.value(backups.standbyHistory, "PARLEY_STANDBY_HISTORY") {
            standby.history = try HistoryID(argument: text, of: "--standby-history")
        }
        guard try environment.flag(backups.standby, "PARLEY_STANDBY") else {
            guard standby.identityFiles.isEmpty, standby.history == nil else {
                throw .usage("--standby-identity and --standby-history need --standby")
            }
            return
        }
        guard configuration.backups.own != nil else {
            throw .usage("--standby needs --backup-to, with the location that it follows")
        }
        guard configuration.joinURLs.isEmpty else {
            throw .usage("--standby can't be used with --join: name the standby site's voters in --cluster")
        }
        guard configuration.maxFormatLevel == .newest else {
            throw .usage("--standby can't be used with --max-level")
        }
        configuration.standby = standby
    }

    private func scheduledBackups(_ environment: Environment) throws(CommandFailure) -> ScheduledBackups? {
        let keys: [String] =
            backups.backupRecipient.isEmpty
            ? environment["PARLEY_BACKUP_RECIPIENT"].map { [$0] } ?? [] : backups.backupRecipient
        let file: String? = try environment.value(
            backups.backupRecipientsFile, "PARLEY_BACKUP_RECIPIENTS_FILE")
        let recipients: [AgeRecipient] = try RecipientOptions(named: "--backup-recipient")
            .recipients(keys, files: file.map { [$0] } ?? [])
        guard let destination = try environment.value(backups.backupTo, "PARLEY_BACKUP_TO") else {
            try refuseBackupOptions(environment, hasRecipients: !recipients.isEmpty)
            return nil
        }
        let interval = try span(environment, backups.backupEvery, "--backup-every", .seconds(3_600))
        let count = try environment.value(backups.backupKeep, "PARLEY_BACKUP_KEEP") ?? 24
        guard interval >= .seconds(1) else { throw .usage("--backup-every must be at least 1s") }
        guard (1...100_000).contains(count) else {
            throw .usage("--backup-keep \(count): it must be from 1 to 100000")
        }
        var settings: ScheduledBackups = try withStartErrors { () throws(StartError) in
            try ScheduledBackups(to: destination, every: interval, count: count) {
                environment[$0]?.trimmingWhitespace()
            }
        }
        settings.recipients = recipients
        if !settings.isInBucket { settings.location = absolutePath(destination) }
        settings.incrementalInterval = try span(
            environment, backups.backupIncrementalEvery, "--backup-incremental-every",
            settings.incrementalInterval)
        guard (.seconds(1)...interval).contains(settings.incrementalInterval) else {
            throw .usage("--backup-incremental-every must be from 1s to --backup-every")
        }
        return settings
    }

    /// A node without a destination would otherwise run without the backups that were asked for.
    private func refuseBackupOptions(_ environment: Environment, hasRecipients: Bool) throws(CommandFailure) {
        let options: [(name: String, isSet: Bool)] = [
            ("--backup-every", backups.backupEvery != nil || environment["PARLEY_BACKUP_EVERY"] != nil),
            ("--backup-keep", backups.backupKeep != nil || environment["PARLEY_BACKUP_KEEP"] != nil),
            (
                "--backup-incremental-every",
                backups.backupIncrementalEvery != nil || environment["PARLEY_BACKUP_INCREMENTAL_EVERY"] != nil
            ),
            ("--backup-recipient", hasRecipients),
        ]
        if let option = options.first(where: \.isSet) {
            throw .usage(
                "\(option.name) needs --backup-to (PARLEY_BACKUP_TO), or no backups would be written")
        }
        guard environment.verbatim("PARLEY_BACKUP_TO") == nil else {
            throw .usage("PARLEY_BACKUP_TO is empty: give a directory or a bucket, or unset it")
        }
    }

    /// Parses `n1=http://host:port,n2=…`.
    static func members(_ text: String) throws(CommandFailure) -> [(name: String, url: String)] {
        var members: [(name: String, url: String)] = []
        for part in text.split(separator: ",") {
            let pair = part.split(separator: "=", maxSplits: 1).map { $0.trimmingWhitespace() }
            guard pair.count == 2, isNodeName(pair[0]), let endpoint = Endpoint(pair[1]) else {
                throw .usage("--cluster: \"\(part)\" is not of the form name=http://host:port")
            }
            guard !members.contains(where: { $0.name == pair[0] }) else {
                throw .usage("--cluster names \(pair[0]) twice")
            }
            guard !members.contains(where: { $0.url == endpoint.url }) else {
                throw .usage("--cluster gives the URL \(endpoint) twice")
            }
            members.append((pair[0], endpoint.url))
        }
        guard !members.isEmpty else { throw .usage("--cluster names no member") }
        return members
    }

    static func isNodeName(_ name: String) -> Bool {
        (1...63).contains(name.utf8.count)
            && name.utf8.allSatisfy {
                (48...57).contains($0) || (65...90).contains($0) || (97...122).contains($0) || $0 == 45
                    || $0 == 46
                    || $0 == 95
            }
    }

    private func span(
        _ environment: Environment, _ flag: DurationArgument?, _ name: String, _ fallback: Instant.TimeAmount
    ) throws(CommandFailure) -> Instant.TimeAmount {
        let variable = "PARLEY_" + name.dropFirst(2).uppercased().split(separator: "-").joined(separator: "_")
        guard let value = try environment.value(flag, variable) else { return fallback }
        guard value.span > .zero else { throw .usage("\(name) must be greater than zero") }
        return value.span
    }
}

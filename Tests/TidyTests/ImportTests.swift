// Imports point only to lower layers. The compiler checks the package's modules against Package.swift; these
// tests check Package.swift itself, and the imports of toolchain modules.

import Testing

/// The directories of `Sources`. A target may depend only on targets of its own or an earlier one.
private let layers = ["Core", "Server", "Client", "Node", "CLI", "Verification"]

/// The directories that have rules of their own, in place of those of their target.
private let parts: Set<String> = Set(
    (Array(onlyIn.keys) + toolchain.values.joined() + requestPath).filter { $0.contains("/") } + [
        "Admission/JWT"
    ])

extension SourceFile {
    fileprivate var part: String {
        let directory = path.split(separator: "/").dropFirst(2).prefix(2).joined(separator: "/")
        return parts.contains(directory) ? directory : target
    }
}

/// The targets and parts that may import each module of the toolchain.
private let toolchain: [String: Set<String>] = [
    "FoundationEssentials": ["ParleyClient", "Text"],
    "Glibc": [
        "Apply", "Storage/BackupStorage", "Bench", "CLISupport", "Commands", "Curl", "Storage/DiskIO",
        "EtcdMigration",
        "Transport/HTTPServer", "NodeServices", "NodeSettings", "NodeSimulator", "Backups",
        "ParleyClient",
        "NodeServices/PeerAuthentication", "Platform", "Security/TLS", "Telemetry", "parley", "parley-lab",
    ],
    "Synchronization": [
        "Admission", "Storage/BackupStorage", "Bench", "CLISupport", "NodeServices/ClusterDiscovery",
        "Commands", "Transport/GRPC",
        "Transport/HTTPServer", "NodeRuntime/NamespaceHosting", "NodeServices", "NodeSettings",
        "NodeSimulator", "Backups",
        "ParleyClient", "NodeServices/PeerAuthentication", "Platform", "ReplicaRuntime", "Reservations",
        "NodeRuntime/RootRuntime",
        "Security/TLS", "Telemetry", "Platform/Workers", "parley-lab",
    ],
]

/// The only files of a target that may import a given module.
private let onlyIn: [String: [String: Set<String>]] = [
    // File system access, state that another thread reads, and probes. Peer traffic uses PeerTransport.
    "NodeSettings": [
        "Glibc": ["ClusterKeys.swift"], "Synchronization": ["NodeBackups.swift", "StandbySettings.swift"],
    ],
    "Backups": ["Glibc": ["BackupInput.swift", "ExistingBackups.swift"]],
    "NodeServices/PeerAuthentication": [
        "Glibc": ["SecretReloader.swift"], "Synchronization": ["PeerKeyring.swift", "SecretReloader.swift"],
        "Curl": ["PeerCredentials.swift", "SecretClient.swift", "SecretExchange.swift"],
    ],
    "NodeServices/ClusterDiscovery": [
        "Synchronization": ["Discovery.swift"], "Curl": ["PeerProbe.swift", "OlderPeers+Probe.swift"],
    ],
    "NodeServices": [
        "Glibc": ["AuditFile.swift", "AuditStream.swift"],
        "Synchronization": [
            "APISocket.swift",
            "AuditFile.swift", "ConnectionGate.swift", "DiskReserve.swift", "InjectedDiskDelay.swift",
            "ProcessView.swift", "RelayOrigins.swift", "ResourceLedger.swift", "SharedMemoryGauge.swift",
            "SlotQueue.swift", "DurationQueue.swift", "MetricTotals.swift", "VerifiedPasswords.swift",
            "SharedAccess.swift", "AlternatingFiles.swift",
        ],
        "Curl": ["ProbeProtocols.swift", "ProbeThread.swift", "SharedServices.swift"],
    ],
    "ReplicaRuntime": ["Synchronization": ["DigestJob.swift"]],
    "NodeRuntime/NamespaceHosting": ["Synchronization": ["Published.swift", "LoopThread.swift"]],
    "Admission": [
        "Synchronization": [
            "ClientUsage.swift", "QueueMemory.swift", "RateLimiter.swift", "ResponseMemory.swift",
        ]
    ],
    "NodeRuntime/RootRuntime": [
        "Curl": ["IssuerClient.swift"],
        "Synchronization": ["ReadmissionRequester.swift", "CertificateRenewer.swift", "PasswordJob.swift"],
    ],
    "NodeRuntime/APIPorts": ["Synchronization": ["EtcdLogins.swift"]],
    "NodeRuntime": ["Curl": ["RunNode.swift"]],
    "Storage/BackupStorage": [
        "Glibc": [
            "BackupDirectory.swift", "BackupFileSource.swift", "LocationIdentity.swift",
            "S3Credentials.swift",
        ],
        "Curl": [
            "S3Client.swift", "S3Response.swift", "S3Role.swift", "S3Signer.swift", "S3Transport.swift",
        ],
        "Synchronization": [
            "BackupDirectory.swift", "BackupMarker.swift", "LocationIdentity.swift", "ManifestWriter.swift",
            "S3Bucket.swift",
            "S3Role.swift", "S3Transport.swift",
        ],
    ],
    // Reads the process environment.
    "Curl": ["Glibc": ["ClientFiles.swift"]],
    // One system call per readable or writable socket; a wrapper would add nothing.
    "Transport/HTTPServer": [
        "Glibc": ["HTTPServer+Sockets.swift", "Acceptor.swift"],
        "Synchronization": [
            "AccountTable.swift", "ConnectionAccount.swift", "ConnectionHandle.swift", "IOThreadPool.swift",
            "UnsentBytes.swift", "WorkerChannel.swift",
        ],
    ],
    // The sink: a thread writes lines to standard error.
    "Telemetry": ["Glibc": ["LogHandler.swift"], "Synchronization": ["LogHandler.swift"]],
]

/// The targets outside `Core` that ordinary requests pass through. Foundation is too slow for them.
private let requestPath: Set<String> = [
    "Transport/HTTPServer", "Transport/GRPC", "ConsulAPI/DNS", "Reservations", "Admission", "API", "EtcdAPI",
    "ConsulAPI", "NodeRuntime/APIPorts",
    "Transport/PeerTransport", "ReplicaRuntime", "ReplicaRuntime/NamespaceRuntime",
    "NodeRuntime/NamespaceHosting",
]

@Suite struct ImportTests {
    private struct Import {
        var file: SourceFile
        var line: Int
        var module: String
    }

    private static let modifiers: Set<String> = ["public", "package", "internal", "fileprivate", "private"]
    private static let kinds: Set<String> = [
        "struct", "class", "enum", "protocol", "func", "var", "let", "typealias",
    ]

    private static let imports: [Import] = Repository.sources.filter(\.isSwift).flatMap { file in
        file.lines.enumerated().compactMap { index, line in
            guard line.contains("import ") else { return nil }
            var arguments = line.code.split(separator: " ").map(String.init)
            while let first = arguments.first, modifiers.contains(first) || first.hasPrefix("@") {
                arguments.removeFirst()
            }
            guard line.indentation == 0, arguments.count > 1, arguments[0] == "import" else { return nil }
            if kinds.contains(arguments[1]) { arguments.remove(at: 1) }
            guard arguments.count > 1, let module = arguments[1].split(separator: ".").first else {
                return nil
            }
            return Import(file: file, line: index + 1, module: String(module))
        }
    }

    /// The targets in Package.swift.
    private static let targets: [String: (layer: Int?, dependencies: [String])] = {
        let declarations = calls(
            in: Repository.read("Package.swift") ?? "", of: [" target(", " program(", ".systemLibrary("])
        return declarations.filter { !$0.contains("_ directory") }.reduce(into: [:]) { targets, declaration in
            let path = (strings(in: declaration).first { $0.contains("/") } ?? "").split(separator: "/")
            let layer = layers.firstIndex { path.dropLast().last == $0[...] }
            targets[String(path.last ?? "")] = (layer, dependencies(of: declaration))
        }
    }()

    @Test func `Package.swift declares exactly the existing targets`() {
        #expect(Repository.targets == Self.targets.keys.sorted())
        #expect(Self.imports.count > 100, "the imports were not found")
    }

    @Test func `no target depends on a higher layer`() throws {
        for (name, target) in Self.targets {
            let layer = try #require(target.layer, "\(name) is in no layer")
            let upwards = target.dependencies.filter { Self.targets[$0]?.layer ?? 0 > layer }
            #expect(upwards.isEmpty, "\(name) names \(upwards)")
        }
    }

    @Test func `no file imports a module that its target is not allowed to use`() {
        expectNone(
            Self.imports.filter { found in
                let (target, part) = (found.file.target, found.file.part)
                if let files = onlyIn[part]?[found.module] { return !files.contains(found.file.name) }
                guard let dependencies = Self.targets[target]?.dependencies else { return false }
                return !dependencies.contains(found.module)
                    && toolchain[found.module]?.contains(part) != true
            }.map { "\($0.file.path):\($0.line): \($0.file.target) may not import \($0.module) here" })
    }

    /// The rest of Foundation would add ICU to the program.
    @Test func `only FoundationEssentials is imported, and not by the core or the request path`() {
        expectNone(
            Self.imports.filter { found in
                guard found.module.hasPrefix("Foundation") || found.module == "Text" else { return false }
                return !["FoundationEssentials", "Text"].contains(found.module)
                    || found.file.path.contains("Sources/Core/") || requestPath.contains(found.file.part)
            }.map { "\($0.file.path):\($0.line): \($0.module)" })
    }

    @Test func `every allowed dependency is used`() {
        var unused: [String] = []
        for (target, declared) in Self.targets.sorted(by: { $0.key < $1.key }) {
            let used = Set(Self.imports.filter { $0.file.target == target }.map(\.module))
            // C targets have no imports to check.
            guard !used.isEmpty else { continue }
            for module in declared.dependencies where !used.contains(module) {
                unused.append("\(target) does not use \(module)")
            }
        }
        for (module, allowed) in toolchain {
            let users = Self.imports.filter { $0.module == module }.map(\.file.part)
            unused += allowed.subtracting(users).map { "\($0) does not use \(module)" }
        }
        expectNone(unused)
    }

    /// Returns the arguments of every call that starts with one of `openings`.
    private static func calls(in text: String, of openings: [String]) -> [String] {
        var result: [String] = []
        var rest = Substring(text)
        while let start = openings.compactMap({ rest.range(of: $0) }).min(by: {
            $0.lowerBound < $1.lowerBound
        }) {
            rest = rest[start.upperBound...]
            var depth = 1
            let end = rest.firstIndex { character in
                if character == "(" { depth += 1 }
                if character == ")" { depth -= 1 }
                return depth == 0
            }
            guard let end else { break }
            result.append(String(rest[..<end]))
            rest = rest[end...]
        }
        return result
    }

    private static func strings(in text: some StringProtocol) -> [String] {
        text.split(separator: "\"", omittingEmptySubsequences: false).enumerated()
            .filter { $0.offset % 2 == 1 }.map { String($0.element) }
    }

    /// Returns the entries of a declaration's first array. A system library has none.
    private static func dependencies(of declaration: String) -> [String] {
        guard !declaration.contains("providers:"), let start = declaration.firstIndex(of: "[") else {
            return []
        }
        let list = declaration[start...].dropFirst().prefix { $0 != "]" }
        let products = ["log": "Logging", "arguments": "ArgumentParser"]
        return list.split { $0 == "," || $0 == "\n" || $0 == " " }.map { word in
            word.hasPrefix("\"")
                ? String(word.dropFirst().dropLast()) : products[String(word)] ?? String(word)
        }
    }
}

// Imports point only to lower layers. The compiler checks the package's modules against Package.swift; these
// tests check Package.swift and the imports of toolchain modules against the table below.

import Testing

/// The modules that each target may import.
///
/// The entries are ordered by layer: a target may import only targets of earlier layers, not those of its
/// own.
private let layers: [[String: (own: [String], toolchain: [String])]] = [
    [
        "CChecksum": ([], []), "CPlatform": ([], []), "CCurl": ([], []), "COpenAPI": ([], []),
        "CWebUI": ([], []), "CMemory": ([], []), "COpenSSL": ([], []), "CNghttp2": ([], []),
        "CSimulation": ([], []), "CYAML": ([], []),
    ],
    [
        "Primitives": (["CChecksum"], []), "CSimulationPreload": (["CSimulation"], []),
    ],
    [
        "Reservations": (["Primitives"], ["Synchronization"]),
        "Text": (["Primitives"], ["FoundationEssentials"]),
        "Clocks": (["Primitives"], []),
    ],
    [
        "Links": (["Primitives"], []),
        "Gossip": (["Primitives"], []),
        "FaultInjection": (["Primitives"], []),
        "JSON": (["Primitives"], []),
        "HTTP": (["Primitives"], []),
        "DNS": (["Primitives"], []),
        "Consensus": (["Primitives"], []),
        "Store": (["Primitives", "Clocks", "CMemory"], []),
        "Platform": (["Primitives", "CPlatform"], ["Glibc", "Synchronization"]),
        "Curl": (["Primitives", "CCurl"], ["Glibc"]),
        "Cryptography": (["Primitives", "Text", "COpenSSL"], []),
        "GRPC": (["Primitives", "CNghttp2", "Reservations"], ["Synchronization"]),
    ],
    [
        "JWT": (["Primitives", "Text", "JSON", "Store", "Cryptography"], []),
        "Admission": (["Primitives", "Store", "Cryptography", "Reservations"], ["Synchronization"]),
        "Diagnostics": (["Primitives", "JSON"], []),
        "Workers": (["Primitives", "Platform"], ["Synchronization"]),
        "TLS": (
            ["Primitives", "Text", "Platform", "COpenSSL", "Cryptography"], ["Glibc", "Synchronization"]
        ),
    ],
    [
        "WAL": (["Primitives", "Consensus", "CMemory"], []),
        "Replication": (["Primitives", "Consensus", "Store"], []),
        "HTTPServer": (
            ["Primitives", "HTTP", "Platform", "Reservations", "TLS"], ["Glibc", "Synchronization"]
        ),
        "PeerTransport": (["Primitives", "Platform", "Curl"], []),
        "Telemetry": (["Primitives", "Platform", "Logging"], ["Glibc", "Synchronization"]),
        "ParleyClient": (
            ["Primitives", "Text", "JSON", "Curl", "TLS"],
            ["FoundationEssentials", "Glibc", "Synchronization"]
        ),
        "WatchProtocol": (["Primitives", "JSON", "Store"], []),
    ],
    [
        "DiskIO": (["Primitives", "Platform", "WAL"], ["Glibc"]),
        "Watches": (["Primitives", "JSON", "Store", "WatchProtocol"], []),
    ],
    [
        "CLISupport": (
            ["Primitives", "Text", "JSON", "Platform", "ParleyClient", "ArgumentParser"],
            ["Glibc", "Synchronization"]
        )
    ],
    [
        "EtcdMigration": (
            ["Primitives", "JSON", "Platform", "Curl", "ParleyClient", "CLISupport"], ["Glibc"]
        ),
        "Bench": (
            [
                "Primitives", "Text", "JSON", "Links", "Platform", "Telemetry", "ParleyClient", "CLISupport",
                "COpenSSL", "CNghttp2",
                "TLS", "ArgumentParser",
            ], ["Glibc", "Synchronization"]
        ),
    ],
    [
        "Commands": (
            [
                "Primitives", "Text", "Diagnostics", "JSON", "Platform", "ParleyClient", "CLISupport",
                "Bench",
                "EtcdMigration", "Cryptography", "HTTP", "Curl", "TLS", "ArgumentParser",
            ],
            ["Glibc", "Synchronization"]
        )
    ],
    [
        "API": (
            [
                "Primitives", "Clocks", "FaultInjection", "Diagnostics", "Gossip", "JSON", "HTTP", "Links",
                "Store",
                "WatchProtocol", "COpenAPI", "CWebUI", "Admission",
                "JWT",
            ], []
        ),
        "ConsulAPI": (["Primitives", "JSON", "HTTP", "Store", "Watches", "Cryptography", "Admission"], []),
        "EtcdAPI": (["Primitives", "JSON", "Store", "Watches", "Cryptography", "Admission"], []),
        "Wire": (["Primitives", "Clocks", "Consensus", "Replication"], []),
    ],
    [
        "BackupStorage": (
            [
                "Primitives", "Text", "HTTP", "JSON", "Store", "WAL", "Platform", "DiskIO", "Curl",
                "Cryptography",
            ],
            ["Glibc", "Synchronization"]
        ),
        "NodeCore": (["Primitives", "Consensus", "Store", "WAL", "Replication", "Wire"], []),
        "Apply": (
            [
                "Primitives", "Text", "JSON", "HTTP", "Store", "API", "Platform", "ParleyClient",
                "CLISupport",
                "CYAML",
            ],
            ["Glibc"]
        ),
        "Linearizability": (["Primitives", "JSON"], []),
    ],
    ["DiskSimulator": (["Primitives", "WAL"], [])],
    [
        "Simulator": (
            [
                "Primitives", "Consensus", "Store", "WAL", "Replication", "Wire", "NodeCore",
                "DiskSimulator", "Linearizability", "WatchProtocol", "Watches",
            ], []
        )
    ],
    [
        "NodeSettings": (
            [
                "BackupStorage", "Cryptography", "DNS", "Links", "Platform", "Primitives", "Text", "Store",
                "TLS",
                "WAL",
            ], ["Glibc", "Synchronization"]
        ),
        "Migration": (["BackupStorage", "Platform", "Primitives", "Store"], []),
    ],
    [
        "NodeStorage": (
            [
                "API", "Admission", "BackupStorage", "Consensus", "Cryptography", "Diagnostics", "DiskIO",
                "Migration", "NodeCore", "NodeSettings", "Platform", "Primitives", "Replication", "Store",
                "Telemetry", "WAL", "Workers",
            ], ["Glibc", "Synchronization"]
        )
    ],
    [
        "PeerAuthentication": (
            [
                "Cryptography", "Curl", "HTTP", "JSON", "Links", "NodeSettings", "Platform", "Primitives",
                "Store", "TLS",
            ], ["Glibc", "Synchronization"]
        )
    ],
    [
        "ClusterDiscovery": (
            [
                "Curl", "DiskIO", "JSON", "NodeSettings", "NodeStorage", "PeerAuthentication", "Platform",
                "Primitives", "Store",
            ], ["Synchronization"]
        )
    ],
    [
        "NodeServices": (
            [
                "API", "Admission", "Clocks", "ClusterDiscovery", "Cryptography", "Curl", "Diagnostics",
                "DiskIO", "FaultInjection", "Gossip", "HTTP", "HTTPServer", "Links", "NodeCore",
                "NodeSettings", "NodeStorage", "PeerAuthentication", "PeerTransport", "Platform",
                "Primitives", "Replication", "Reservations", "Store", "TLS", "Telemetry", "WatchProtocol",
                "Wire", "Workers",
            ], ["Glibc", "Synchronization"]
        )
    ],
    [
        "ReplicaRuntime": (
            [
                "API", "Admission", "BackupStorage", "Clocks", "Consensus", "ConsulAPI", "DNS", "Diagnostics",
                "DiskIO", "FaultInjection", "Gossip", "HTTP", "HTTPServer", "JSON", "Links", "NodeCore",
                "NodeServices", "NodeSettings", "NodeStorage", "PeerAuthentication", "PeerTransport",
                "Platform", "Primitives", "Replication", "Reservations", "Store", "TLS", "Telemetry", "WAL",
                "WatchProtocol",
                "Watches", "Wire", "Workers",
            ], ["Synchronization"]
        )
    ],
    [
        "NamespaceRuntime": (
            [
                "API", "Admission", "Consensus", "Diagnostics", "DiskIO", "HTTP", "HTTPServer", "NodeCore",
                "NodeServices", "NodeSettings",
                "NodeStorage", "PeerAuthentication", "PeerTransport", "Platform", "Primitives",
                "ReplicaRuntime", "Replication", "Store", "WAL",
            ], []
        )
    ],
    [
        "RootRuntime": (
            [
                "API", "Admission", "Clocks", "ClusterDiscovery", "Consensus", "Cryptography", "Diagnostics",
                "FaultInjection", "Gossip", "HTTP", "HTTPServer", "JSON", "Links", "NodeCore", "NodeServices",
                "NodeSettings", "PeerAuthentication", "PeerTransport", "Platform", "Primitives", "Text",
                "ReplicaRuntime", "Replication", "Store", "TLS", "WAL", "WatchProtocol",
                "Curl", "JWT", "NodeStorage", "Workers",
            ], ["Synchronization"]
        )
    ],
    [
        "NamespaceHosting": (
            [
                "API", "Admission", "BackupStorage", "Consensus", "Diagnostics", "DiskIO", "FaultInjection",
                "Gossip", "HTTP",
                "HTTPServer", "JSON", "NamespaceRuntime", "NodeCore", "NodeServices", "NodeSettings",
                "NodeStorage", "PeerAuthentication", "PeerTransport", "Platform", "Primitives",
                "ReplicaRuntime", "RootRuntime", "Reservations", "Store", "TLS", "WAL", "WatchProtocol",
                "Workers",
            ], ["Synchronization"]
        )
    ],
    [
        "APIPorts": (
            [
                "API", "Admission", "Consensus", "ConsulAPI", "Cryptography", "DNS", "EtcdAPI", "GRPC",
                "Gossip",
                "HTTP", "HTTPServer", "JSON", "NamespaceHosting", "NamespaceRuntime", "NodeCore",
                "NodeServices", "NodeSettings", "Platform", "Primitives", "ReplicaRuntime", "Replication",
                "RootRuntime", "Reservations", "Store", "Telemetry",
            ], []
        )
    ],
    [
        "NodeRuntime": (
            [
                "API", "APIPorts", "Admission", "ClusterDiscovery", "Consensus", "Curl", "DiskIO", "HTTP",
                "HTTPServer", "NamespaceHosting", "NodeCore", "NodeServices", "NodeSettings", "NodeStorage",
                "PeerAuthentication", "PeerTransport", "Platform", "Primitives", "ReplicaRuntime",
                "Replication", "RootRuntime", "Store", "TLS", "WAL", "Wire",
            ], []
        )
    ],
    [
        "NodeSimulator": (
            ["Primitives", "JSON", "Platform", "Linearizability", "Simulator", "CSimulation"],
            ["Glibc", "Synchronization"]
        )
    ],
    [
        "parley": (
            [
                "Primitives", "Text", "JSON", "Links", "Platform", "ClusterDiscovery", "NodeRuntime",
                "NodeSettings",
                "NodeStorage", "Migration", "PeerAuthentication", "Telemetry", "TLS", "Cryptography",
                "Store", "ParleyClient", "CLISupport", "Diagnostics", "Apply",
                "Commands", "ArgumentParser", "Logging",
                "JWT",
            ], ["Glibc"]
        ),
        "parley-lab": (
            [
                "Primitives", "JSON", "Platform", "ParleyClient", "Linearizability", "Simulator",
                "NodeSimulator", "CLISupport",
                "Commands",
                "ArgumentParser",
            ], ["Glibc", "Synchronization"]
        ),
    ],
]

/// The only files of a target that may import a given module.
private let onlyIn: [String: [String: Set<String>]] = [
    // File system access, state that another thread reads, and probes. Peer traffic uses PeerTransport.
    "NodeSettings": [
        "Glibc": ["ClusterKeys.swift"], "Synchronization": ["NodeBackups.swift", "StandbySettings.swift"],
    ],
    "NodeStorage": ["Glibc": ["BackupInput.swift", "ExistingBackups.swift"]],
    "PeerAuthentication": [
        "Glibc": ["SecretReloader.swift"], "Synchronization": ["PeerKeyring.swift", "SecretReloader.swift"],
        "Curl": ["PeerCredentials.swift", "SecretClient.swift", "SecretExchange.swift"],
    ],
    "ClusterDiscovery": [
        "Synchronization": ["Discovery.swift"], "Curl": ["PeerProbe.swift", "OlderPeers+Probe.swift"],
    ],
    "NodeServices": [
        "Glibc": ["AuditFile.swift", "AuditStream.swift"],
        "Synchronization": [
            "APISocket.swift",
            "AuditFile.swift", "ConnectionAdmission.swift", "DiskReserve.swift", "InjectedDiskDelay.swift",
            "ProcessView.swift", "RelayOrigins.swift", "ResourceLedger.swift", "SharedMemoryGauge.swift",
            "SlotQueue.swift", "DurationQueue.swift", "MetricTotals.swift", "VerifiedPasswords.swift",
            "SharedAccess.swift",
        ],
        "Curl": ["ProbeProtocols.swift", "ProbeThread.swift", "SharedServices.swift"],
    ],
    "ReplicaRuntime": ["Synchronization": ["DigestJob.swift"]],
    "NamespaceHosting": ["Synchronization": ["Published.swift", "LoopThread.swift"]],
    "Admission": [
        "Synchronization": [
            "ClientUsage.swift", "QueueMemory.swift", "RateLimiter.swift", "ResponseMemory.swift",
        ]
    ],
    "RootRuntime": [
        "Curl": ["IssuerClient.swift"],
        "Synchronization": ["ReadmissionRequester.swift", "CertificateRenewer.swift", "PasswordJob.swift"],
    ],
    "APIPorts": ["Synchronization": ["EtcdLogins.swift"]],
    "NodeRuntime": ["Curl": ["RunNode.swift"]],
    "BackupStorage": [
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
    "HTTPServer": [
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
    "HTTPServer", "GRPC", "DNS", "Reservations", "Admission", "API", "EtcdAPI", "ConsulAPI", "APIPorts",
    "PeerTransport", "ReplicaRuntime", "NamespaceRuntime", "NamespaceHosting",
]

/// Other packages, which are in no layer.
private let packages: Set<String> = ["ArgumentParser", "Logging"]

private let table = layers.reduce(into: [:]) { table, layer in table.merge(layer) { first, _ in first } }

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

    @Test func `the dependency table lists exactly the existing targets`() {
        #expect(Repository.targets == table.keys.sorted())
        #expect(Self.imports.count > 100, "the imports were not found")
    }

    @Test func `targets in the dependency table depend only on lower layers`() {
        var below = packages
        for layer in layers {
            for (target, allowed) in layer.sorted(by: { $0.key < $1.key }) {
                let upwards = allowed.own.filter { !below.contains($0) }
                #expect(upwards.isEmpty, "\(target) names \(upwards)")
            }
            below.formUnion(layer.keys)
        }
    }

    @Test func `no file imports a module that its target is not allowed to use`() {
        expectNone(
            Self.imports.compactMap { found in
                guard let allowed = table[found.file.target] else { return nil }
                let isAllowed =
                    if let files = onlyIn[found.file.target]?[found.module] {
                        files.contains(found.file.name)
                    } else {
                        allowed.own.contains(found.module) || allowed.toolchain.contains(found.module)
                    }
                return isAllowed
                    ? nil
                    : """
                    \(found.file.path):\(found.line): \(found.file.target) may not import \(found.module) \
                    here
                    """
            })
    }

    /// The rest of Foundation would add ICU to the program.
    @Test func `only FoundationEssentials is imported, and not by the core or the request path`() {
        expectNone(
            Self.imports.filter { found in
                guard found.module.hasPrefix("Foundation") || found.module == "Text" else { return false }
                return !["FoundationEssentials", "Text"].contains(found.module)
                    || found.file.path.contains("Sources/Core/") || requestPath.contains(found.file.target)
            }.map { "\($0.file.path):\($0.line): \($0.module)" })
    }

    @Test func `every allowed dependency is used`() {
        var unused: [String] = []
        for (target, allowed) in table.sorted(by: { $0.key < $1.key }) {
            let used = Set(Self.imports.filter { $0.file.target == target }.map(\.module))
            // C targets have no imports to check.
            guard !used.isEmpty else { continue }
            for module in allowed.own + allowed.toolchain where !used.contains(module) {
                unused.append("\(target) does not use \(module)")
            }
        }
        expectNone(unused)
    }

    @Test func `the dependencies in Package.swift match the dependency table`() throws {
        let manifest = try #require(Repository.read("Package.swift"))
        var seen: Set<String> = []
        for declaration in Self.calls(
            in: manifest, of: [" target(", " program(", ".systemLibrary("])
        where !declaration.contains("_ directory") {
            let directory = try #require(Self.strings(in: declaration).first)
            let name = directory.split(separator: "/").last.map(String.init) ?? directory
            seen.insert(name)
            #expect(Set(Self.dependencies(of: declaration)) == Set(table[name]?.own ?? []), "target \(name)")
        }
        #expect(seen.sorted() == table.keys.sorted())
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

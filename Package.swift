// swift-tools-version: 6.2
import PackageDescription

// Imports point only to lower layers, which .github/CONTRIBUTING.md explains. Checked by
// `--explicit-target-dependency-import-check error`.

/// Compiles a target as a whole, which shortens a clean debug build and lengthens an incremental one.
/// A separate job for the module file would check the declarations and expand their macros a second time.
let wholeModule: [SwiftSetting] = [
    .unsafeFlags(
        ["-wmo", "-num-threads", "2", "-disable-batch-mode", "-no-emit-module-separately-wmo"],
        .when(configuration: .debug))
]

/// Only CI treats warnings as errors, so that a newer compiler's warnings do not break a user's build.
let warnings: [SwiftSetting] =
    Context.environment["WARNINGS_AS_ERRORS"] == nil ? [] : [.treatAllWarnings(as: .error)]

/// Settings shared by all targets.
let common: [SwiftSetting] =
    (Context.environment["INCREMENTAL_BUILD"] == nil ? wholeModule : []) + [
        .enableUpcomingFeature("ExistentialAny"),
        .enableUpcomingFeature("InternalImportsByDefault"),
        .enableUpcomingFeature("MemberImportVisibility"),
        // The checks at run time would take a fifth of a request. The debug and planted builds keep them.
        .unsafeFlags(["-enforce-exclusivity=unchecked"], .when(configuration: .release)),
    ] + warnings

/// Settings for targets that do no I/O: unsafe code must be marked.
let pure: [SwiftSetting] = common + [.strictMemorySafety()]

/// Settings for targets that are not performance-sensitive: with optimization they take almost four times as
/// long to build.
let unoptimized: [SwiftSetting] = [.unsafeFlags(["-Onone"], .when(configuration: .release))]

/// SwiftPM's test discovery needs an index of the test targets, even with `--disable-index-store`.
let testIndex: [SwiftSetting] =
    Context.environment["TEST_INDEX_STORE"].map {
        [.unsafeFlags(["-index-store-path", $0, "-index-ignore-system-modules"])]
    } ?? []

/// Settings for test targets. Nothing depends on them, so they are always compiled as a whole.
let testSettings: [SwiftSetting] = common + unoptimized + wholeModule + testIndex

let log = Target.Dependency.product(name: "Logging", package: "swift-log")
let arguments = Target.Dependency.product(name: "ArgumentParser", package: "swift-argument-parser")

/// Declares a library target by its directory below `Sources`.
func target(
    _ directory: String, _ dependencies: [Target.Dependency] = [], _ settings: [SwiftSetting] = common,
    exclude: [String] = []
) -> Target {
    .target(
        name: lastName(of: directory), dependencies: dependencies, path: "Sources/\(directory)",
        exclude: exclude,
        swiftSettings: settings)
}

/// Declares an executable target by its directory below `Sources`.
func program(_ directory: String, _ dependencies: [Target.Dependency]) -> Target {
    .executableTarget(
        name: lastName(of: directory), dependencies: dependencies, path: "Sources/\(directory)",
        swiftSettings: common)
}

/// Declares the test target of `tested`, with its additional dependencies.
func tests(
    _ tested: String, _ others: [Target.Dependency] = ["Primitives"], exclude: [String] = []
) -> Target {
    .testTarget(
        name: "\(tested)Tests", dependencies: [.byName(name: tested)] + others, exclude: exclude,
        swiftSettings: testSettings)
}

func lastName(of path: String) -> String { String(path.split(separator: "/").last ?? "") }

let package = Package(
    name: "parley",
    products: [
        .executable(name: "parley", targets: ["parley"]),
        .library(name: "ParleyClient", targets: ["ParleyClient"]),
        .executable(name: "parley-lab", targets: ["parley-lab"]),
        .library(name: "parley-simulation", type: .dynamic, targets: ["CSimulationPreload"]),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.2"),
        .package(url: "https://github.com/apple/swift-log", from: "1.16.2"),
    ],
    targets: [
        // Basic types
        target("Core/Primitives", ["CChecksum"], pure),
        target("Core/CChecksum"),
        target("Core/CMemory"),

        // Protocols: state machines that receive events and return effects
        target("Core/Clocks", ["Primitives"], pure),
        target("Core/Links", ["Primitives"], pure),
        target("Core/Gossip", ["Primitives"], pure),
        target("Core/FaultInjection", ["Primitives"], pure),
        target("Core/JSON", ["Primitives"], pure),
        target("Core/HTTP", ["Primitives"], pure),
        target("Core/Consensus", ["Primitives"], pure),
        target("Core/Diagnostics", ["Primitives", "JSON"], pure),
        target("Core/Store", ["Primitives", "Clocks", "CMemory"], pure),
        target("Core/WAL", ["Primitives", "Consensus", "CMemory"], pure),

        // A node's replicated state and the peer wire format
        target("Core/Replication", ["Primitives", "Consensus", "Store"], pure),
        target("Core/Wire", ["Primitives", "Clocks", "Consensus", "Replication"], pure),
        target("Core/NodeCore", ["Primitives", "Consensus", "Store", "WAL", "Replication", "Wire"], pure),
        target("Core/WatchProtocol", ["Primitives", "JSON", "Store"], pure),
        target("Core/Watches", ["Primitives", "JSON", "Store", "WatchProtocol"], pure),

        // Operating system and third-party libraries
        target("Server/Text", ["Primitives"], pure),
        target("Server/CPlatform"),
        target("Server/Platform", ["Primitives", "CPlatform"]),
        .systemLibrary(
            name: "CCurl", path: "Sources/Server/CCurl", pkgConfig: "libcurl",
            providers: [.apt(["libcurl4-openssl-dev"])]),
        target("Server/Curl", ["Primitives", "CCurl"]),
        .systemLibrary(
            name: "COpenSSL", path: "Sources/Server/COpenSSL", pkgConfig: "openssl",
            providers: [.apt(["libssl-dev"])]),
        target("Server/TLS", ["Primitives", "Text", "Platform", "COpenSSL", "Cryptography"]),
        target("Server/Cryptography", ["Primitives", "Text", "COpenSSL"]),
        .systemLibrary(
            name: "CNghttp2", path: "Sources/Server/CNghttp2", pkgConfig: "libnghttp2",
            providers: [.apt(["libnghttp2-dev"])]),
        target("Server/Reservations", ["Primitives"], pure),
        target("Server/GRPC", ["Primitives", "CNghttp2", "Reservations"]),
        target("Server/DiskIO", ["Primitives", "Platform", "WAL"]),
        target("Server/Workers", ["Primitives", "Platform"]),
        target("Server/Telemetry", ["Primitives", "Platform", log]),

        // Protocols of clients and peers
        target("Server/HTTPServer", ["Primitives", "HTTP", "Platform", "Reservations", "TLS"]),
        target("Server/PeerTransport", ["Primitives", "Platform", "Curl"]),
        target(
            "Server/BackupStorage",
            [
                "Primitives", "Text", "HTTP", "JSON", "Store", "WAL", "Platform", "DiskIO", "Curl",
                "Cryptography",
            ]),
        target("Server/DNS", ["Primitives"], pure),
        target("Server/Admission", ["Primitives", "Store", "Cryptography", "Reservations"], pure),
        target("Server/JWT", ["Primitives", "Text", "JSON", "Store", "Cryptography"], pure),
        target("Server/COpenAPI"),
        target("Server/CWebUI", [], exclude: ["page", "monitoring"]),
        target(
            "Server/API",
            [
                "Primitives", "Clocks", "FaultInjection", "Diagnostics", "Gossip", "JSON", "HTTP", "Links",
                "COpenAPI",
                "CWebUI", "WatchProtocol", "Store", "Admission",
                "JWT",
            ], pure),
        target(
            "Server/ConsulAPI",
            ["Primitives", "JSON", "HTTP", "Store", "Watches", "Cryptography", "Admission"], pure),
        target(
            "Server/EtcdAPI", ["Primitives", "JSON", "Store", "Watches", "Cryptography", "Admission"], pure),

        // The running node
        target(
            "Node/NodeSettings",
            [
                "BackupStorage", "Cryptography", "DNS", "Links", "Platform", "Primitives", "Text", "Store",
                "TLS",
                "WAL",
            ]),
        target("Node/Migration", ["BackupStorage", "Platform", "Primitives", "Store"]),
        target(
            "Node/NodeStorage",
            [
                "API", "Admission", "BackupStorage", "Consensus", "Cryptography", "Diagnostics", "DiskIO",
                "Migration", "NodeCore", "NodeSettings", "Platform", "Primitives", "Replication", "Store",
                "Telemetry", "WAL", "Workers",
            ]),
        target(
            "Node/PeerAuthentication",
            [
                "Cryptography", "Curl", "HTTP", "JSON", "Links", "NodeSettings", "Platform", "Primitives",
                "Store", "TLS",
            ]),
        target(
            "Node/ClusterDiscovery",
            [
                "Curl", "DiskIO", "JSON", "NodeSettings", "NodeStorage", "PeerAuthentication", "Platform",
                "Primitives", "Store",
            ]),
        target(
            "Node/NodeServices",
            [
                "API", "Admission", "Clocks", "ClusterDiscovery", "Cryptography", "Curl", "Diagnostics",
                "DiskIO", "FaultInjection", "Gossip", "HTTP", "HTTPServer", "Links", "NodeCore",
                "NodeSettings", "NodeStorage", "PeerAuthentication", "PeerTransport", "Platform",
                "Primitives", "Replication", "Reservations", "Store", "TLS", "Telemetry", "WatchProtocol",
                "Wire", "Workers",
            ]),
        target(
            "Node/ReplicaRuntime",
            [
                "API", "Admission", "BackupStorage", "Clocks", "Consensus", "ConsulAPI", "DNS", "Diagnostics",
                "DiskIO", "FaultInjection", "Gossip", "HTTP", "HTTPServer", "JSON", "Links", "NodeCore",
                "NodeServices", "NodeSettings", "NodeStorage", "PeerAuthentication", "PeerTransport",
                "Platform", "Primitives", "Replication", "Reservations", "Store", "TLS", "Telemetry", "WAL",
                "WatchProtocol",
                "Watches", "Wire", "Workers",
            ]),
        target(
            "Node/NamespaceRuntime",
            [
                "API", "Admission", "Consensus", "Diagnostics", "DiskIO", "HTTP", "HTTPServer", "NodeCore",
                "NodeServices", "NodeSettings",
                "NodeStorage", "PeerAuthentication", "PeerTransport", "Platform", "Primitives",
                "ReplicaRuntime", "Replication", "Store", "WAL",
            ]),
        target(
            "Node/RootRuntime",
            [
                "API", "Admission", "Clocks", "ClusterDiscovery", "Consensus", "Cryptography", "Diagnostics",
                "FaultInjection", "Gossip", "HTTP", "HTTPServer", "JSON", "Links", "NodeCore", "NodeServices",
                "NodeSettings", "PeerAuthentication", "PeerTransport", "Platform", "Primitives", "Text",
                "ReplicaRuntime", "Replication", "Store", "TLS", "WAL", "WatchProtocol",
                "Curl", "JWT", "NodeStorage", "Workers",
            ]),
        target(
            "Node/NamespaceHosting",
            [
                "API", "Admission", "BackupStorage", "Consensus", "Diagnostics", "DiskIO", "FaultInjection",
                "Gossip", "HTTP",
                "HTTPServer", "JSON", "NamespaceRuntime", "NodeCore", "NodeServices", "NodeSettings",
                "NodeStorage", "PeerAuthentication", "PeerTransport", "Platform", "Primitives",
                "ReplicaRuntime", "RootRuntime", "Reservations", "Store", "TLS", "WAL", "WatchProtocol",
                "Workers",
            ]),
        target(
            "Node/APIPorts",
            [
                "API", "Admission", "Consensus", "ConsulAPI", "Cryptography", "DNS", "EtcdAPI", "GRPC",
                "Gossip",
                "HTTP", "HTTPServer", "JSON", "NamespaceHosting", "NamespaceRuntime", "NodeCore",
                "NodeServices", "NodeSettings", "Platform", "Primitives", "ReplicaRuntime", "Replication",
                "RootRuntime", "Reservations", "Store", "Telemetry",
            ]),
        target(
            "Node/NodeRuntime",
            [
                "API", "APIPorts", "Admission", "ClusterDiscovery", "Consensus", "Curl", "DiskIO", "HTTP",
                "HTTPServer", "NamespaceHosting", "NodeCore", "NodeServices", "NodeSettings", "NodeStorage",
                "PeerAuthentication", "PeerTransport", "Platform", "Primitives", "ReplicaRuntime",
                "Replication", "RootRuntime", "Store", "TLS", "WAL", "Wire",
            ]),

        // Client library and command line
        target("Client/ParleyClient", ["Primitives", "Text", "JSON", "Curl", "TLS"]),
        target("CLI/CLISupport", ["Primitives", "Text", "JSON", "Platform", "ParleyClient", arguments]),
        target(
            "CLI/Bench",
            [
                "Primitives", "Text", "JSON", "Links", "Platform", "Telemetry", "ParleyClient", "CLISupport",
                "COpenSSL", "CNghttp2",
                "TLS", arguments,
            ]),
        target(
            "CLI/EtcdMigration", ["Primitives", "JSON", "Platform", "Curl", "ParleyClient", "CLISupport"]),
        target(
            "CLI/Commands",
            [
                "Primitives", "Text", "Diagnostics", "JSON", "Platform", "ParleyClient", "CLISupport",
                "Bench",
                "EtcdMigration", "Cryptography", "HTTP", "Curl", "TLS", arguments,
            ],
            common + unoptimized),
        .systemLibrary(
            name: "CYAML", path: "Sources/CLI/CYAML", pkgConfig: "yaml-0.1",
            providers: [.apt(["libyaml-dev"])]),
        target(
            "CLI/Apply",
            [
                "Primitives", "Text", "JSON", "HTTP", "Store", "API", "Platform", "ParleyClient",
                "CLISupport",
                "CYAML",
            ],
            common + unoptimized),
        program(
            "CLI/parley",
            [
                "Primitives", "Text", "JSON", "Links", "Platform", "Telemetry", "ParleyClient", "CLISupport",
                "Commands",
                arguments, log, "TLS", "Cryptography", "ClusterDiscovery", "NodeRuntime", "NodeSettings",
                "NodeStorage", "Migration",
                "Store", "PeerAuthentication", "Diagnostics", "Apply",
                "JWT",
            ]),

        // Verification: the same state machines in virtual time, and checkers of client histories
        target("Verification/Linearizability", ["Primitives", "JSON"], pure),
        target("Verification/DiskSimulator", ["Primitives", "WAL"], pure),
        target(
            "Verification/Simulator",
            [
                "Primitives", "Consensus", "Store", "WAL", "Replication", "Wire", "NodeCore",
                "DiskSimulator", "Linearizability", "WatchProtocol", "Watches",
            ], pure),
        target("Verification/CSimulation"),
        target("Verification/CSimulationPreload", ["CSimulation"]),
        target(
            "Verification/NodeSimulator",
            ["Primitives", "JSON", "Platform", "Linearizability", "Simulator", "CSimulation"]),
        program(
            "Verification/parley-lab",
            [
                "Primitives", "JSON", "Platform", "ParleyClient", "Linearizability", "Simulator",
                "NodeSimulator", "CLISupport",
                "Commands",
                arguments,
            ]),

        // Tests
        tests("Primitives", []),
        tests("Links"),
        tests("Diagnostics", ["JSON", "Primitives"]),
        tests("Clocks"),
        tests("Gossip"),
        tests("FaultInjection"),
        tests("JSON"),
        tests("HTTP"),
        tests("DNS"),
        tests("Reservations"),
        tests("GRPC", ["Primitives", "Reservations"]),
        tests("Consensus", exclude: ["Scenarios"]),
        tests("Store"),
        tests("WAL", ["DiskSimulator", "Consensus", "Primitives"]),
        tests("Replication", ["Consensus", "Store", "Primitives"]),
        tests("Wire", ["Clocks", "Replication", "Consensus", "Primitives"]),
        tests("NodeCore", ["WAL", "Wire", "Replication", "Store", "Consensus", "Primitives"]),
        tests("Text", []),
        tests("Platform"),
        tests("Workers", ["Platform", "Primitives"]),
        tests("HTTPServer", ["HTTP", "Platform", "Primitives", "Reservations", "TLS", "Curl"]),
        tests("Curl", ["PeerTransport", "HTTPServer", "HTTP", "Platform", "Primitives"]),
        tests(
            "API",
            [
                "Clocks", "FaultInjection", "Gossip", "JSON", "HTTP", "Store", "WatchProtocol", "Primitives",
                "Admission",
            ]),
        tests("Watches", ["WatchProtocol", "Store", "JSON", "Primitives"]),
        tests("JWT", ["Cryptography", "Store", "Primitives"]),
        tests("Admission", ["Cryptography", "Reservations", "Store", "Primitives"]),
        tests("ConsulAPI", ["Admission", "Reservations", "Store", "HTTP", "JSON", "Primitives"]),
        tests("EtcdAPI", ["Admission", "Store", "JSON", "Primitives"]),
        tests("Telemetry", ["Platform", "Primitives", log]),
        tests(
            "ParleyClient",
            [
                "parley", "Bench", "Commands", "CLISupport", "Telemetry", "NodeSettings", "Platform", "JSON",
                "Primitives",
                arguments,
            ]),
        tests(
            "parley-lab",
            [
                "Commands", "CLISupport", "Simulator", "Linearizability", "ParleyClient", "Platform", "JSON",
                "Primitives",
            ]),
        tests(
            "NodeRuntime",
            [
                "API", "Admission", "BackupStorage", "Clocks", "ClusterDiscovery", "Consensus",
                "Cryptography", "Curl", "Diagnostics", "DiskIO", "FaultInjection", "Gossip", "HTTP",
                "HTTPServer", "JSON", "Links", "Migration", "NamespaceHosting", "NamespaceRuntime",
                "NodeCore", "NodeServices", "NodeSettings",
                "NodeStorage", "PeerAuthentication", "PeerTransport", "Platform", "Primitives",
                "ReplicaRuntime", "Replication", "RootRuntime", "Store", "TLS", "WAL", "WatchProtocol",
                "Watches", "Wire", "Workers",
            ]),
        tests("Apply", ["CLISupport", "JSON"]),
        tests("Linearizability", ["JSON", "Primitives"]),
        tests(
            "Simulator",
            [
                "Linearizability", "NodeCore", "DiskIO", "Replication", "Wire", "WAL", "Store",
                "Consensus", "DiskSimulator", "Primitives",
            ], exclude: ["RecordedLog.txt"]),
        .testTarget(name: "TidyTests", swiftSettings: testSettings),
    ]
)

// SwiftPM builds every target for the tests, so the scripts name those that they do not need.
let omittedTargets: [Substring] = Context.environment["OMITTED_TARGETS"]?.split(separator: " ") ?? []
package.targets.removeAll { omittedTargets.contains($0.name[...]) }
package.products.removeAll { omittedTargets.contains($0.name[...]) }

// `.ci/unit` keeps only one target and those that it needs.
if let only = Context.environment["ONLY_TARGET"] {
    var needed: Set<String> = []
    func keep(_ name: String) {
        guard needed.insert(name).inserted else { return }
        let dependencies: [Target.Dependency] = package.targets.first { $0.name == name }?.dependencies ?? []
        for case .byNameItem(let other, _) in dependencies { keep(other) }
    }
    keep(only)
    package.targets.removeAll { !needed.contains($0.name) }
    package.products = []
}

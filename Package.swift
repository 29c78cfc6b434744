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

/// Declares the test target of a module, or of a part of one.
func tests(_ tested: String, _ dependencies: [Target.Dependency], exclude: [String] = []) -> Target {
    .testTarget(
        name: "\(tested)Tests", dependencies: dependencies, exclude: exclude, swiftSettings: testSettings)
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
        target("Core/Primitives", ["CPrimitives"], pure),
        target("Core/CPrimitives"),

        // Protocols: state machines that receive events and return effects
        target("Core/Clocks", ["Primitives"], pure),
        target("Core/Messaging", ["Primitives"], pure),
        target("Core/JSON", ["Primitives"], pure),
        target("Core/HTTP", ["Primitives"], pure),
        target("Core/Consensus", ["Primitives"], pure),
        target("Core/Diagnostics", ["JSON", "Primitives"], pure),
        target("Core/Store", ["CPrimitives", "Clocks", "Primitives"], pure),
        target("Core/WAL", ["CPrimitives", "Consensus", "Primitives"], pure),

        // A member of a Raft group, and the watches on its store
        target("Core/Replication", ["Clocks", "Consensus", "Primitives", "Store", "WAL"], pure),
        target("Core/Watches", ["JSON", "Primitives", "Store"], pure),

        // Operating system and third-party libraries
        target("Server/Text", ["Primitives"], pure),
        target("Server/CPlatform"),
        target("Server/Platform", ["CPlatform", "Primitives"]),
        .systemLibrary(
            name: "CCurl", path: "Sources/Server/CCurl", pkgConfig: "libcurl",
            providers: [.apt(["libcurl4-openssl-dev"])]),
        target("Server/Curl", ["CCurl", "Primitives"]),
        .systemLibrary(
            name: "COpenSSL", path: "Sources/Server/COpenSSL", pkgConfig: "openssl",
            providers: [.apt(["libssl-dev"])]),
        target("Server/Security", ["COpenSSL", "Platform", "Primitives", "Text"]),
        .systemLibrary(
            name: "CNghttp2", path: "Sources/Server/CNghttp2", pkgConfig: "libnghttp2",
            providers: [.apt(["libnghttp2-dev"])]),
        target("Server/Reservations", ["Primitives"], pure),
        target("Server/Telemetry", ["Platform", "Primitives", log]),
        target(
            "Server/Storage",
            ["Curl", "HTTP", "JSON", "Platform", "Primitives", "Security", "Store", "Text", "WAL"]),

        // Protocols of clients and peers
        target(
            "Server/Transport",
            ["CNghttp2", "Curl", "HTTP", "Platform", "Primitives", "Reservations", "Security"]),
        target(
            "Server/Admission", ["JSON", "Primitives", "Reservations", "Security", "Store", "Text"], pure),
        target("Server/CWebUI", [], exclude: ["page", "monitoring"]),
        target(
            "Server/API",
            [
                "Admission", "CWebUI", "Clocks", "Diagnostics", "HTTP", "JSON", "Messaging",
                "Primitives", "Store", "Watches",
            ], pure),
        target(
            "Server/ConsulAPI", ["Admission", "HTTP", "JSON", "Primitives", "Security", "Store", "Watches"],
            pure),
        target("Server/EtcdAPI", ["Admission", "JSON", "Primitives", "Security", "Store", "Watches"], pure),

        // The running node
        target(
            "Node/NodeSettings",
            [
                "ConsulAPI", "Messaging", "Platform", "Primitives", "Security", "Storage", "Store", "Text",
                "WAL",
            ]),
        target("Node/Migration", ["Platform", "Primitives", "Storage", "Store"]),
        target(
            "Node/Backups",
            [
                "API", "Consensus", "Diagnostics", "Migration", "NodeSettings", "Platform",
                "Primitives", "Replication", "Security", "Storage", "Store", "Telemetry", "WAL",
            ]),
        target(
            "Node/NodeServices",
            [
                "API", "Admission", "Backups", "Clocks", "Curl", "Diagnostics", "HTTP", "JSON", "Messaging",
                "NodeSettings", "Platform", "Primitives", "Replication", "Reservations", "Security",
                "Storage", "Store", "Telemetry", "Transport", "Watches",
            ]),
        target(
            "Node/ReplicaRuntime",
            [
                "API", "Admission", "Backups", "Clocks", "Consensus", "ConsulAPI", "Diagnostics", "HTTP",
                "JSON", "Messaging", "NodeServices", "NodeSettings", "Platform", "Primitives", "Replication",
                "Reservations", "Security", "Storage", "Store", "Telemetry", "Transport", "WAL", "Watches",
            ]),
        target(
            "Node/NodeRuntime",
            [
                "API", "Admission", "Backups", "Clocks", "Consensus", "ConsulAPI", "Curl", "Diagnostics",
                "EtcdAPI", "HTTP", "JSON", "Messaging", "NodeServices", "NodeSettings", "Platform",
                "Primitives", "ReplicaRuntime", "Replication", "Reservations", "Security", "Storage", "Store",
                "Telemetry", "Text", "Transport", "WAL", "Watches",
            ]),

        // Client library and command line
        target("Client/ParleyClient", ["Curl", "JSON", "Primitives", "Security", "Text"]),
        target("CLI/CLISupport", ["JSON", "ParleyClient", "Platform", "Primitives", "Text", arguments]),
        target(
            "CLI/Bench",
            [
                "CLISupport", "CNghttp2", "COpenSSL", "JSON", "Messaging", "ParleyClient", "Platform",
                "Primitives", "Security", "Telemetry", "Text", arguments,
            ]),
        target(
            "CLI/EtcdMigration", ["CLISupport", "Curl", "JSON", "ParleyClient", "Platform", "Primitives"]),
        target(
            "CLI/Commands",
            [
                "Bench", "CLISupport", "Curl", "Diagnostics", "EtcdMigration", "HTTP", "JSON", "ParleyClient",
                "Platform", "Primitives", "Security", "Text", arguments,
            ], common + unoptimized),
        .systemLibrary(
            name: "CYAML", path: "Sources/CLI/CYAML", pkgConfig: "yaml-0.1",
            providers: [.apt(["libyaml-dev"])]),
        target(
            "CLI/Apply",
            [
                "API", "CLISupport", "CYAML", "HTTP", "JSON", "ParleyClient", "Platform", "Primitives",
                "Store", "Text",
            ], common + unoptimized),
        program(
            "CLI/parley",
            [
                "Admission", "Apply", "Backups", "CLISupport", "Commands", "Diagnostics", "JSON", "Messaging",
                "Migration", "NodeRuntime", "NodeServices", "NodeSettings", "ParleyClient",
                "Platform", "Primitives", "Security", "Store", "Telemetry", "Text", arguments, log,
            ]),

        // Verification: the same state machines in virtual time, and checkers of client histories
        target("Verification/Linearizability", ["JSON", "Primitives"], pure),
        target("Verification/DiskSimulator", ["Primitives", "WAL"], pure),
        target(
            "Verification/Simulator",
            [
                "Consensus", "DiskSimulator", "Linearizability", "Primitives", "Replication", "Store", "WAL",
                "Watches",
            ], pure),
        target("Verification/CSimulation"),
        target("Verification/CSimulationPreload", ["CSimulation"]),
        target(
            "Verification/NodeSimulator",
            ["CSimulation", "JSON", "Linearizability", "Platform", "Primitives", "Simulator"]),
        program(
            "Verification/parley-lab",
            [
                "CLISupport", "Commands", "JSON", "Linearizability", "NodeSimulator", "ParleyClient",
                "Platform", "Primitives", "Simulator", arguments,
            ]),

        // Tests
        tests("Primitives", ["Primitives"]),
        tests("Links", ["Messaging", "Primitives"]),
        tests("Diagnostics", ["Diagnostics", "JSON", "Primitives"]),
        tests("Clocks", ["Clocks", "Primitives"]),
        tests("Gossip", ["Messaging", "Primitives"]),
        tests("FaultInjection", ["Messaging", "Primitives"]),
        tests("JSON", ["JSON"]),
        tests("HTTP", ["HTTP", "Primitives"]),
        tests("DNS", ["ConsulAPI", "Primitives"]),
        tests("Reservations", ["Primitives", "Reservations"]),
        tests("GRPC", ["Primitives", "Reservations", "Transport"]),
        tests("Consensus", ["Consensus", "Primitives"], exclude: ["Scenarios"]),
        tests("Store", ["Clocks", "Primitives", "Store"]),
        tests("WAL", ["Consensus", "DiskSimulator", "Primitives", "WAL"]),
        tests("Replication", ["Consensus", "Primitives", "Replication", "Store"]),
        tests("Wire", ["Clocks", "Consensus", "Primitives", "Replication"]),
        tests("NodeCore", ["Consensus", "Primitives", "Replication", "Store", "WAL"]),
        tests("Text", ["Text"]),
        tests("Platform", ["Platform", "Primitives"]),
        tests("Workers", ["Platform", "Primitives"]),
        tests(
            "HTTPServer", ["Curl", "HTTP", "Platform", "Primitives", "Reservations", "Security", "Transport"]),
        tests("Curl", ["Curl", "HTTP", "Platform", "Primitives", "Transport"]),
        tests(
            "API",
            ["API", "Admission", "Clocks", "HTTP", "JSON", "Messaging", "Primitives", "Store", "Watches"]),
        tests("Watches", ["JSON", "Primitives", "Store", "Watches"]),
        tests("JWT", ["Admission", "Primitives", "Security", "Store"]),
        tests("Admission", ["Admission", "Primitives", "Reservations", "Security", "Store"]),
        tests(
            "ConsulAPI", ["Admission", "ConsulAPI", "HTTP", "JSON", "Primitives", "Reservations", "Store"]),
        tests("EtcdAPI", ["Admission", "EtcdAPI", "JSON", "Primitives", "Store"]),
        tests("Telemetry", ["Primitives", "Telemetry", log]),
        tests(
            "ParleyClient",
            [
                "Bench", "CLISupport", "Commands", "JSON", "NodeSettings", "ParleyClient", "Platform",
                "Primitives", "Telemetry", "parley", arguments,
            ]),
        tests(
            "parley-lab",
            [
                "parley-lab", "CLISupport", "Commands", "JSON", "Linearizability", "ParleyClient", "Platform",
                "Primitives",
                "Simulator",
            ]),
        tests(
            "NodeRuntime",
            [
                "API", "Admission", "Backups", "Clocks", "Consensus", "Curl", "Diagnostics", "HTTP", "JSON",
                "Messaging", "Migration", "NodeRuntime", "NodeServices", "NodeSettings", "Platform",
                "Primitives", "ReplicaRuntime", "Replication", "Reservations", "Security", "Storage", "Store",
                "Telemetry", "Transport", "WAL", "Watches",
            ]),
        tests("Apply", ["Apply", "CLISupport", "JSON"]),
        tests("Linearizability", ["Linearizability", "Primitives"]),
        tests(
            "Simulator",
            [
                "Consensus", "DiskSimulator", "Linearizability", "Primitives", "Replication", "Simulator",
                "Storage", "Store", "WAL",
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

// swift-tools-version: 6.2
import PackageDescription

// Imports point only downwards; the layers, from the vocabulary up, are explained in
// Sources/Faces/parley/parley.docc. Checked by `--explicit-target-dependency-import-check error`.

/// Settings of every target.
let common: [SwiftSetting] = [
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("InternalImportsByDefault"),
    .enableUpcomingFeature("MemberImportVisibility"),
    .treatAllWarnings(as: .error),
]

/// Settings of targets that do no I/O: whatever is unsafe must say so.
let pure: [SwiftSetting] = common + [.strictMemorySafety()]

/// Settings of targets whose speed nobody feels: optimised, they take almost four times as long to build.
let cold: [SwiftSetting] = [.unsafeFlags(["-Onone"], .when(configuration: .release))]

/// Settings of the simulator, which would spend a fourteenth of its time on asking whether its objects are in
/// use twice. It has one thread, and debug builds do ask.
let lone: [SwiftSetting] = [
    .unsafeFlags(["-enforce-exclusivity=unchecked"], .when(configuration: .release))
]

let log = Target.Dependency.product(name: "Logging", package: "swift-log")
let arguments = Target.Dependency.product(name: "ArgumentParser", package: "swift-argument-parser")

/// A target by its folder below `Sources`.
func target(
    _ folder: String, _ dependencies: [Target.Dependency] = [], _ settings: [SwiftSetting] = common,
    exclude: [String] = []
) -> Target {
    .target(
        name: lastName(of: folder), dependencies: dependencies, path: "Sources/\(folder)", exclude: exclude,
        swiftSettings: settings)
}

/// A program by its folder below `Sources`.
func program(_ folder: String, _ dependencies: [Target.Dependency]) -> Target {
    .executableTarget(
        name: lastName(of: folder), dependencies: dependencies, path: "Sources/\(folder)",
        swiftSettings: common)
}

/// The tests of a target, with what else they use.
func tests(
    _ tested: String, _ others: [Target.Dependency] = ["Primitives"], exclude: [String] = []
) -> Target {
    .testTarget(
        name: "\(tested)Tests", dependencies: [.byName(name: tested)] + others, exclude: exclude,
        swiftSettings: common + cold)
}

func lastName(of path: String) -> String { String(path.split(separator: "/").last ?? "") }

let package = Package(
    name: "parley",
    products: [
        .executable(name: "parley", targets: ["parley"]),
        .library(name: "ParleyClient", targets: ["ParleyClient"]),
        .executable(name: "parley-lab", targets: ["parley-lab"]),
    ],
    dependencies: [
        .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.2"),
        .package(url: "https://github.com/apple/swift-log", from: "1.16.2"),
    ],
    targets: [
        // Vocabulary
        target("Core/Primitives", ["CChecksum"], pure),
        target("Core/CChecksum"),
        target("Core/CMemory"),

        // Protocols: values that are told what happened and say what to do
        target("Core/Clocks", ["Primitives"], pure),
        target("Core/Links", ["Primitives"], pure),
        target("Core/Gossip", ["Primitives"], pure),
        target("Core/Faults", ["Primitives"], pure),
        target("Core/JSON", ["Primitives"], pure),
        target("Core/HTTP", ["Primitives"], pure),
        target("Core/Consensus", ["Primitives"], pure),
        target("Core/Findings", ["Primitives", "JSON"], pure),
        target("Core/Store", ["Primitives", "CMemory"], pure),
        target("Core/WAL", ["Primitives", "Consensus"], pure),

        // Replica: one node's replicated half, and the form of what it tells its peers
        target("Core/Replication", ["Primitives", "Consensus", "Store"], pure),
        target("Core/Wire", ["Primitives", "Clocks", "JSON", "Consensus", "Replication"], pure),
        target("Core/NodeCore", ["Primitives", "Consensus", "Store", "WAL", "Replication", "Wire"], pure),
        target("Core/WatchForms", ["Primitives", "JSON", "Store"], pure),
        target("Core/Watches", ["Primitives", "JSON", "Store", "WatchForms"], pure),

        // The outside world
        target("Node/CPlatform"),
        target("Node/Platform", ["Primitives", "CPlatform"]),
        .systemLibrary(
            name: "CCurl", path: "Sources/Node/CCurl", pkgConfig: "libcurl",
            providers: [.apt(["libcurl4-openssl-dev"])]),
        target("Node/Curl", ["Primitives", "CCurl"]),
        .systemLibrary(
            name: "COpenSSL", path: "Sources/Node/COpenSSL", pkgConfig: "openssl",
            providers: [.apt(["libssl-dev"])]),
        target("Node/TLS", ["Primitives", "Platform", "COpenSSL"]),
        target("Node/Secrets", ["COpenSSL"]),
        target("Node/Telemetry", ["Primitives", "Platform", log]),

        // Node
        target("Node/HTTPServer", ["Primitives", "HTTP", "Platform", "TLS"]),
        target("Node/PeerTransport", ["Primitives", "Platform", "Curl"]),
        target(
            "Node/NodeRuntime",
            [
                "Primitives", "JSON", "HTTP", "Consensus", "Store", "WAL", "Wire", "Replication", "NodeCore",
                "Platform", "Telemetry", "TLS", "HTTPServer", "Curl", "PeerTransport", "API", "WatchForms",
                "Watches", "Secrets",
                "Clocks", "Links", "Gossip", "Faults", "Findings",
            ]),

        // Faces
        target("Faces/COpenAPI"),
        target("Faces/CPage", [], exclude: ["page", "monitoring"]),
        target(
            "Faces/API",
            [
                "Primitives", "Clocks", "Faults", "Findings", "Gossip", "JSON", "HTTP", "Links", "COpenAPI",
                "CPage", "WatchForms", "Store",
            ], pure),
        target("Faces/ParleyClient", ["Primitives", "JSON", "Curl"]),
        target("Faces/Console", ["Primitives", "JSON", "Platform", "ParleyClient", arguments]),
        target(
            "Faces/Bench",
            [
                "Primitives", "JSON", "Links", "Platform", "Telemetry", "ParleyClient", "Console", "COpenSSL",
                "TLS", arguments,
            ]),
        target(
            "Faces/Commands",
            ["Primitives", "Findings", "JSON", "Platform", "ParleyClient", "Console", "Bench", arguments],
            common + cold),
        program(
            "Faces/parley",
            [
                "Primitives", "JSON", "Links", "Platform", "Telemetry", "ParleyClient", "Console", "Commands",
                arguments, log, "NodeRuntime", "TLS",
            ]),

        // Laboratory: the same values under virtual time, and judges of what clients saw
        target("Lab/Histories", ["Primitives", "JSON"], pure),
        target(
            "Lab/Simulator",
            [
                "Primitives", "Consensus", "Store", "WAL", "Replication", "Wire", "NodeCore", "Histories",
                "WatchForms", "Watches",
            ], pure + lone),
        program(
            "Lab/parley-lab",
            [
                "Primitives", "JSON", "Platform", "ParleyClient", "Histories", "Simulator", "Console",
                "Commands",
                arguments,
            ]),

        // Tests
        tests("Primitives", []),
        tests("Links"),
        tests("Findings", ["JSON", "Primitives"]),
        tests("Clocks"),
        tests("Gossip"),
        tests("Faults"),
        tests("JSON"),
        tests("HTTP"),
        tests("Consensus", exclude: ["Scenarios"]),
        tests("Store"),
        tests("WAL", ["Simulator", "Consensus", "Primitives"]),
        tests("Replication", ["Consensus", "Store", "Primitives"]),
        tests("Wire", ["Clocks", "Replication", "Consensus", "JSON", "Primitives"]),
        tests("NodeCore", ["WAL", "Wire", "Replication", "Store", "Consensus", "Primitives"]),
        tests("Platform"),
        tests("HTTPServer", ["HTTP", "Platform", "Primitives", "TLS", "Curl"]),
        tests("Curl", ["PeerTransport", "HTTPServer", "HTTP", "Platform", "Primitives"]),
        tests(
            "API", ["Clocks", "Faults", "Gossip", "JSON", "HTTP", "Store", "WatchForms", "Primitives"]),
        tests("Watches", ["WatchForms", "Store", "JSON", "Primitives"]),
        tests("Telemetry", ["Platform", "Primitives", log]),
        tests(
            "ParleyClient",
            [
                "parley", "Bench", "Commands", "Console", "NodeRuntime", "Telemetry", "Platform", "JSON",
                "Primitives",
                arguments,
            ]),
        tests(
            "parley-lab",
            [
                "Commands", "Console", "Simulator", "Histories", "ParleyClient", "Platform", "JSON",
                "Primitives",
            ]),
        tests(
            "NodeRuntime",
            [
                "NodeCore", "API", "Clocks", "Consensus", "Faults", "Gossip", "HTTP", "HTTPServer", "Links",
                "Platform", "Primitives", "Replication", "Secrets", "Store", "WAL", "WatchForms", "Watches",
                "Wire",
            ]),
        tests("Histories", ["JSON", "Primitives"]),
        tests(
            "Simulator",
            [
                "Histories", "NodeCore", "NodeRuntime", "Replication", "Wire", "WAL", "Store", "Consensus",
                "Primitives",
            ], exclude: ["RecordedLog.txt"]),
        .testTarget(name: "TidyTests", swiftSettings: common + cold),
    ]
)

import CLISupport
import Glibc
import NodeSimulator

extension NodeSimulation.Programs {
    /// Finds the server and the preloaded library beside this program, or where a package installs them.
    /// `PARLEY_BIN` selects another server.
    static func find(plant: String?) throws(CommandFailure) -> Self {
        let directory: String =
            "/" + Spawn.executablePath().split(separator: "/").dropLast().joined(separator: "/")
        let server: String = variable("PARLEY_BIN") ?? directory + "/parley"
        let variables: [(String, String?)] =
            [("PARLEY_PLANT", plant)] + ["LLVM_PROFILE_FILE", "LD_LIBRARY_PATH"].map { ($0, variable($0)) }
        let candidates: [String] = ["", "/../lib/parley"].map { "\(directory)\($0)/libparley-simulation.so" }
        let library: String = try resolve(
            candidates.first { access($0, F_OK) == 0 } ?? candidates[0], product: "parley-simulation")
        guard !library.contains(where: { $0 == " " || $0 == ":" }) else {
            throw CommandFailure(.failure, "\(library) can't be preloaded: its path has a space or a colon")
        }
        return Self(
            server: try resolve(server, product: "parley"), library: library,
            environment: variables.compactMap { name, value in value.map { "\(name)=\($0)" } },
            ignoresSyncs: plant == NodeSimulation.ignoredSyncsBug)
    }

    private static func variable(_ name: String) -> String? { getenv(name).map { String(cString: $0) } }

    private static func resolve(_ path: String, product: String) throws(CommandFailure) -> String {
        guard let resolved = realpath(path, nil) else {
            throw CommandFailure(
                .failure,
                "this profile needs \(path): build it with `swift build -c release --product \(product)`")
        }
        defer { free(resolved) }
        return String(cString: resolved)
    }
}

import ArgumentParser

/// The fencing tokens of a write.
struct FenceOptions: ParsableArguments {
    @Option(
        name: .customLong("fence"),
        help: ArgumentHelp(
            "Write only while this lock is held with this token; may be given up to 16 times. Also "
                + "accepts elections/name:token and semaphores/name:token. Names are encoded as in a URL "
                + "path.",
            valueName: "name:token"))
    var fences: [String] = []

    /// The value of the `fence` query parameter; nil if there are no fences.
    var list: String? { fences.isEmpty ? nil : fences.joined(separator: ",") }
}

import CLISupport
import Glibc
import JSON
import Platform

/// The machine on which the load generator runs.
struct Machine: CustomStringConvertible {
    private let processor: String = line(of: "/proc/cpuinfo", after: "model name") ?? "unknown processor"
    private let cores: Int = sysconf(Int32(_SC_NPROCESSORS_ONLN))
    private let memoryBytes: Int = sysconf(Int32(_SC_PHYS_PAGES)) * sysconf(Int32(_SC_PAGESIZE))
    private let kernel: String = line(of: "/proc/sys/kernel/osrelease") ?? "unknown"
    private let loadAverage: Double? = line(of: "/proc/loadavg").flatMap { Double($0.prefix { $0 != " " }) }

    var description: String {
        let memory = formatFigure(Double(memoryBytes) / Double(1 << 30))
        return "\(formatCount(cores, "core")) (\(processor)), \(memory) GiB of memory, Linux \(kernel)"
            + (loadAverage.map { ", load average \($0) at the start" } ?? "")
    }

    func write(to writer: inout JSONWriter) {
        writer.beginObject()
        writer.field("processor", processor)
        writer.field("cores", cores)
        writer.field("memory_bytes", memoryBytes)
        writer.field("kernel", kernel)
        if let loadAverage { writer.field("load_average", loadAverage) }
        writer.endObject()
    }

    /// Returns the rest of the first line that starts with `label`.
    private static func line(of path: String, after label: String = "") -> String? {
        guard let file = try? Files.open(path, .read),
            let bytes = try? Terminal.readAll(file.number, limit: 4 << 20),
            let line = bytes.split(separator: 10).first(where: { $0.starts(with: label.utf8) })
        else { return nil }
        return String(
            decoding: line.dropFirst(label.utf8.count).drop(while: ": \t".utf8.contains), as: UTF8.self)
    }
}

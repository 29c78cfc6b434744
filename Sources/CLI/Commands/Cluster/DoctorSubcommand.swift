import ArgumentParser
import CLISupport
import Diagnostics
import JSON
import ParleyClient
import Primitives

struct DoctorSubcommand: RequestCommand {
    static let configuration = CommandConfiguration(
        commandName: "doctor",
        abstract: "Diagnose cluster problems and suggest next steps.",
        discussion: """
            The first endpoint that responds queries all nodes. This takes at most two seconds and needs \
            no quorum. Findings are sorted by severity, each with its evidence, its effect on clients and \
            a suggested command. Anything that could not be checked is listed at the end.

            Exits with 1 if there is a problem, and with 0 if there are only notices or no findings. With \
            --json, prints the response of GET /doctor.
            """)

    @OptionGroup(title: "Connection") var connection: ClientOptions

    func request() -> ParleyRequest { ParleyRequest("GET", "/doctor") }

    func show(_ response: ParleyResponse) throws {
        guard let report = Report(parsing: response.body) else {
            throw CommandFailure(.failure, "the response to GET /doctor is malformed")
        }
        if connection.json { printResponse(response.body) } else { printFindings(report) }
        let problems = report.findings.filter { $0.severity < .notice }
        guard let worst = problems.first else { return }
        let codes = problems.count == 1 ? "" : ", and \(problems.count - 1) more"
        throw CommandFailure(
            .failure, "the cluster has a problem: \(Terminal.printable(worst.code.rawBytes))\(codes)")
    }

    private func printFindings(_ report: Report) {
        if report.findings.isEmpty { Terminal.line("Nothing is wrong.") }
        for finding in report.findings {
            var details = finding.since.map { ["since \($0)"] } ?? []
            details += finding.evidence.map { "\($0.name) \(text(of: $0.value))" }
            let lines = [
                "\(finding.severity.rawValue): \(finding.detail) (\(finding.code))", "    \(finding.effect)",
                details.isEmpty ? nil : "    \(details.joined(separator: ", "))", "    $ \(finding.next)", "",
            ]
            // Escape control characters, because the names and reasons in these lines may come from other
            // clients.
            for line in lines.compactMap({ $0 }) { Terminal.line(Terminal.printable(line.rawBytes)) }
        }
        for text in report.unknown {
            Terminal.line("could not be checked: \(Terminal.printable(text.rawBytes))")
        }
    }

    private func text(of value: JSONValue) -> String {
        value.string ?? String(decoding: value.serialized(), as: UTF8.self)
    }
}

package import CLISupport
import ParleyClient
import Platform
import Primitives
package import Security

/// Reads the public keys for which backups are encrypted. No error repeats a value, which could be a secret
/// key.
package struct RecipientOptions {
    private static let maxRecipients: Int = 100
    private static let maxFileBytes: Int = 1 << 20

    private let option: String
    private var fileOption: String { "\(option)s-file" }

    /// `option` names the option for keys, such as `--recipient`; that for a file is `--recipients-file`.
    package init(named option: String) { self.option = option }

    /// Returns the distinct recipients in the comma-separated `lists` and in the files.
    package func recipients(_ lists: [String], files: [String]) throws(CommandFailure) -> [AgeRecipient] {
        var all: [AgeRecipient] = []
        for list in lists { all += try parse(list) }
        for path in files { all += try read(path) }
        var seen: Set<AgeRecipient> = []
        all.removeAll { !seen.insert($0).inserted }
        guard all.count <= Self.maxRecipients else {
            throw .usage("\(option): there are \(all.count) recipients; the limit is \(Self.maxRecipients)")
        }
        return all
    }

    private func parse(_ list: String) throws(CommandFailure) -> [AgeRecipient] {
        let texts: [Substring] = list.split { $0 == "," || $0.isNewline }.filter {
            !$0.allSatisfy(\.isWhitespace)
        }
        // A script's unset variable must not switch encryption off.
        guard !texts.isEmpty else { throw .usage("\(option) is empty: give a public key, age1…") }
        var recipients: [AgeRecipient] = []
        for text in texts {
            do throws(AgeError) { recipients.append(try AgeRecipient(String(text))) } catch {
                let position: String = texts.count > 1 ? ", key \(recipients.count + 1)" : ""
                throw .usage("\(option)\(position): \(error)")
            }
        }
        return recipients
    }

    private func read(_ path: String) throws(CommandFailure) -> [AgeRecipient] {
        guard !AgeIdentity.appears(in: path) else {
            throw .usage("\(fileOption): this is a secret key; name a file with public keys")
        }
        let context: String = "\(fileOption) \(Terminal.printable(path.rawBytes))"
        let bytes: [UInt8]?
        do throws(SystemError) { bytes = try Self.contents(of: path) } catch {
            throw .usage(CommandFailure("cannot read \(context)", error).message)
        }
        guard let bytes else { throw .usage("\(context): the file is too large for a list of keys") }
        do throws(AgeError) { return try AgeRecipient.parse(file: bytes) } catch {
            throw .usage("\(context): \(error)")
        }
    }

    private static func contents(of path: String) throws(SystemError) -> [UInt8]? {
        let file: Descriptor = try openInput(path)
        return try Terminal.readAll(file.number, limit: maxFileBytes)
    }
}

// The options of `parley serve` for health checks.

import ArgumentParser
import CLISupport
import NodeSettings
import Platform

extension Serve {
    private static let maxAuthorityBytes: Int = 1 << 20

    func configureChecks(_ configuration: inout NodeConfiguration, _ environment: Environment)
        throws(CommandFailure)
    {
        configuration.checkNetworks = try withStartErrors { () throws(StartError) in
            try CheckNetworks(environment.list(http.checkNetworks, "PARLEY_CHECK_NETWORKS"))
        }
        guard let path = try environment.value(http.checkCa, "PARLEY_CHECK_CA") else { return }
        let bytes: [UInt8] = try withSystemErrors("can't read --check-ca \(path)") { () throws(SystemError) in
            let file = try Files.open(path, .read)
            return try Terminal.readAll(file.number, limit: Self.maxAuthorityBytes) ?? []
        }
        guard String(decoding: bytes, as: UTF8.self).contains("-----BEGIN CERTIFICATE-----") else {
            throw .usage("--check-ca \(path) must be a PEM file of certificates, of up to 1 MiB")
        }
        configuration.checkAuthorities = path
    }
}

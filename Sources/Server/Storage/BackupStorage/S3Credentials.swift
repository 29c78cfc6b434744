// Credentials for a bucket, from the variables and the file that Amazon's own tools read.
import Glibc
import Platform
import Primitives
import Text

struct S3Credentials: Equatable, Sendable {
    let key, secret: String
    /// The session token of temporary credentials.
    let token: String?
}

extension S3Credentials {
    /// Reads one profile of a shared credentials file; nil if it lacks the key or the secret.
    init?(file bytes: [UInt8], profile: String) {
        var (values, isInProfile) = ([String: String](), false)
        for line in secretText(bytes).split(whereSeparator: \.isNewline).map({ $0.trimmingWhitespace() }) {
            if line.hasPrefix("[") {
                isInProfile = line.dropFirst().prefix { $0 != "]" }.trimmingWhitespace() == profile
            } else if isInProfile, let equals = line.firstIndex(of: "=") {
                let value = line[equals...].dropFirst().trimmingWhitespace()
                values[line[..<equals].trimmingWhitespace().lowercased()] = value.isEmpty ? nil : value
            }
        }
        guard let key = values["aws_access_key_id"], let secret = values["aws_secret_access_key"] else {
            return nil
        }
        self.init(key: key, secret: secret, token: values["aws_session_token"])
    }
}

/// The source of the credentials. No endpoint is contacted unless a variable names it.
enum S3CredentialSource: Equatable, Sendable {
    case fixed(S3Credentials)
    /// A credentials file. It is read again for each request, so that another program can rotate the
    /// credentials.
    case file(path: String, profile: String)
    case role(S3Role)

    init(region: String, variables: VariableLookup) throws(BackupError) {
        let (key, secret) = (variables("AWS_ACCESS_KEY_ID"), variables("AWS_SECRET_ACCESS_KEY"))
        if let key, let secret {
            self = .fixed(S3Credentials(key: key, secret: secret, token: variables("AWS_SESSION_TOKEN")))
            return
        }
        // An explicitly named file may appear later, so its absence must not prevent startup.
        let standard = variables("HOME").map { "\($0)/.aws/credentials" }
        let path =
            variables("AWS_SHARED_CREDENTIALS_FILE") ?? standard.flatMap { access($0, F_OK) == 0 ? $0 : nil }
        if key == nil, secret == nil, path == nil,
            let endpoint = try S3RoleEndpoint(region: region, variables: variables)
        {
            let transport: S3Transport = S3Transport(
                caBundle: variables("AWS_CA_BUNDLE"), proxy: endpoint.proxy(variables: variables))
            self = .role(S3Role { () throws(BackupError) in try endpoint.fetch(over: transport) })
            return
        }
        guard key == nil, secret == nil, let path else {
            throw BackupError(
                "a bucket needs AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or neither of them and a "
                    + "credentials file (AWS_SHARED_CREDENTIALS_FILE or ~/.aws/credentials) or a role "
                    + "(AWS_ROLE_ARN with AWS_WEB_IDENTITY_TOKEN_FILE, or AWS_CONTAINER_CREDENTIALS_FULL_URI)"
            )
        }
        self = .file(path: path, profile: variables("AWS_PROFILE") ?? "default")
    }

    /// Forgets rejected credentials, and returns whether ``load()`` can get new ones.
    func discard(_ rejected: S3Credentials) -> Bool {
        guard case .role(let role) = self else { return false }
        role.discard(rejected)
        return true
    }

    func load() throws(BackupError) -> S3Credentials {
        switch self {
        case .role(let role): return try role.credentials()
        case .fixed(let credentials): return credentials
        case .file(let path, let profile):
            let bytes: [UInt8]
            do throws(SystemError) {
                bytes = try Files.open(path, .read).read(at: 0, count: 256 << 10)
            } catch { throw BackupError("can't read the credentials in \(path): \(error.reason)") }
            guard let credentials = S3Credentials(file: bytes, profile: profile) else {
                throw BackupError(
                    "\(path) has no aws_access_key_id and aws_secret_access_key for the profile [\(profile)]")
            }
            return credentials
        }
    }
}

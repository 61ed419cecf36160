//! The keys of the block `snapshot_agent` and their flags, with the names of Consul Enterprise.

/// A key of the block.
#[derive(Debug)]
pub struct Key {
    /// Blocks and key, joined by dots.
    pub path: &'static str,
    /// Its flag; empty if it has none, or one of those that all commands share.
    pub flag: &'static str,
    /// What the help calls its value; `BOOL` for a switch.
    pub value: &'static str,
    /// The help for the flag; empty for one that is not served.
    pub help: &'static str,
    /// Whether a file may leave it empty for the default, as Consul's sample file does. Otherwise that is taken for a
    /// variable that was not set.
    pub(super) may_be_empty: bool,
}

impl Key {
    const fn or_empty(self) -> Self {
        Self { may_be_empty: true, ..self }
    }
}

const fn flag(path: &'static str, flag: &'static str, value: &'static str, help: &'static str) -> Key {
    Key { path, flag, value, help, may_be_empty: false }
}

const fn unserved(path: &'static str, name: &'static str) -> Key {
    flag(path, name, "VALUE", "")
}

const fn key(path: &'static str) -> Key {
    flag(path, "", "", "")
}

/// All keys with a single value.
#[rustfmt::skip]
pub static KEYS: &[Key] = &[
    key("http_addr"),
    key("token").or_empty(),
    key("datacenter").or_empty(),
    key("ca_file").or_empty(),
    key("ca_path").or_empty(),
    key("cert_file").or_empty(),
    key("key_file").or_empty(),
    key("tls_server_name").or_empty(),
    key("license_path").or_empty(),
    key("snapshot.stale"),
    flag("snapshot.interval", "interval", "DURATION", "The time between snapshots; default 1h. With 0, save one and exit"),
    flag("snapshot.retain", "retain", "NUMBER", "How many snapshots to keep; default 30. With 0, keep all"),
    flag("snapshot.service", "service", "NAME", "The service to register; default consul-snapshot"),
    flag("snapshot.deregister_after", "deregister-after", "DURATION", "Deregister a dead snapshot agent after this time; default 72h, 0 for never"),
    flag("snapshot.lock_key", "lock-key", "KEY", "The key for electing a leader; default consul-snapshot/lock"),
    flag("snapshot.max_failures", "max-failures", "NUMBER", "Give up leadership after this many failures in a row; default 3"),
    flag("snapshot.local_scratch_path", "local-scratch-path", "DIRECTORY", "Where to verify snapshots; default the local path, or else TMPDIR").or_empty(),
    flag("local_storage.path", "local-path", "DIRECTORY", "Where to keep snapshots if there is no bucket; default the working directory"),
    flag("aws_storage.s3_bucket", "aws-s3-bucket", "NAME", "The S3 bucket to keep snapshots in").or_empty(),
    flag("aws_storage.s3_region", "aws-s3-region", "REGION", "The bucket's region; default AWS_REGION").or_empty(),
    flag("aws_storage.s3_endpoint", "aws-s3-endpoint", "URL", "An S3-compatible server; default AWS_S3_ENDPOINT, else Amazon's"),
    flag("aws_storage.s3_force_path_style", "aws-s3-force-path-style", "BOOL", "Put the bucket's name into the path instead of the host name"),
    flag("aws_storage.s3_key_prefix", "aws-s3-key-prefix", "PREFIX", "The folder in the bucket; default consul-snapshot"),
    flag("aws_storage.s3_static_snapshot_name", "aws-s3-static-snapshot-name", "KEY", "Save every snapshot under this key, and delete nothing").or_empty(),
    flag("aws_storage.s3_server_side_encryption", "aws-s3-server-side-encryption", "BOOL", "Encrypt with keys that S3 manages"),
    flag("aws_storage.s3_enable_kms", "aws-s3-enable-kms", "BOOL", "Encrypt with KMS"),
    flag("aws_storage.s3_kms_key", "aws-s3-kms-key", "KEY", "The KMS key; default the account's"),
    flag("aws_storage.access_key_id", "aws-access-key-id", "ID", "The access key; default that of the environment or the machine").or_empty(),
    flag("aws_storage.secret_access_key", "aws-secret-access-key", "SECRET", "The access key's secret").or_empty(),
    flag("aws_storage.session_token", "aws-session-token", "TOKEN", "The token of a temporary access key"),
    flag("aws_storage.role_arn", "aws-role-arn", "ARN", "A role to assume"),
    flag("aws_storage.role_session_name", "aws-role-session-name", "NAME", "The name of the role's session"),
    flag("aws_storage.web_identity_token_file", "aws-web-identity-token-file", "FILE", "A token to assume the role with"),
    flag("aws_storage.sts_endpoint", "aws-sts-endpoint", "URL", "Where to assume the role"),
    flag("azure_blob_storage.container_name", "azure-blob-container-name", "NAME", "The container of Azure Blob Storage to keep snapshots in").or_empty(),
    flag("azure_blob_storage.account_name", "azure-blob-account-name", "NAME", "The container's storage account").or_empty(),
    flag("azure_blob_storage.account_key", "azure-blob-account-key", "SECRET", "The account's key; default a login by the environment or the machine").or_empty(),
    flag("azure_blob_storage.service_principal_id", "azure-blob-service-principal-id", "ID", "The service principal or managed identity to log in as"),
    flag("azure_blob_storage.service_principal_secret", "azure-blob-service-principal-secret", "SECRET", "The service principal's secret"),
    flag("azure_blob_storage.tenant_id", "azure-blob-tenant-id", "ID", "The service principal's tenant"),
    flag("azure_blob_storage.environment", "azure-blob-environment", "NAME", "AZUREPUBLICCLOUD, AZURECHINACLOUD, AZUREGERMANCLOUD or AZUREUSGOVERNMENTCLOUD; default the first"),
    flag("azure_blob_storage.endpoint", "azure-blob-endpoint", "URL", "The account's blob service; default the environment's"),
    flag("google_storage.bucket", "gcs-bucket", "NAME", "The bucket of Google Cloud Storage to keep snapshots in").or_empty(),
    flag("google_storage.endpoint", "gcs-endpoint", "URL", "Its server; default STORAGE_EMULATOR_HOST, else Google's"),
    flag("log.level", "log-level", "LEVEL", "TRACE, DEBUG, INFO, WARN or ERROR; default INFO"),
    flag("log.json", "log-json", "BOOL", "Log in JSON"),
    flag("log.enable_syslog", "syslog", "BOOL", "Log to syslog as well"),
    flag("log.syslog_facility", "syslog-facility", "NAME", "The syslog facility; default LOCAL0"),
    flag("login.auth_method", "login-auth-method", "NAME", "Get a token from this auth method"),
    flag("login.bearer_token", "login-bearer-token", "TOKEN", "The credentials for the auth method"),
    flag("login.bearer_token_file", "login-bearer-token-file", "FILE", "A file with those credentials, which takes precedence"),
    unserved("aws_storage.iam_endpoint", "aws-iam-endpoint"),
];

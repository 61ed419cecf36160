//! Where snapshots go: the storage blocks at the top, and those in `backup_destinations`.

use quorate_backup::Destination;
use quorate_backup::s3::{Bucket, Encryption, Endpoint};
use quorate_cloud::Environment;
use quorate_cloud::aws::{self, Access};

use super::files::Given;
use super::values::Reader;
use crate::findings::{Finding, Findings};
use crate::input;

const BUCKET: &str = "aws_storage.s3_bucket";
const UNSERVED: &str = "Quorate saves snapshots only to directories and to S3-compatible storage";

pub(super) fn all(given: &Given, findings: &mut Findings) -> Vec<Destination> {
    let mut all = Vec::from_iter(destination(&mut Reader { values: &given.values, findings }));
    for (origin, values) in &given.destinations {
        match destination(&mut Reader { values, findings }) {
            Some(destination) => all.push(destination),
            None => findings.warnings.push(Finding::about(origin, "skipped, because it has no path or bucket")),
        }
    }
    if all.is_empty() && findings.errors.is_empty() {
        // Whoever describes a destination does not mean the working directory.
        let incomplete =
            given.destinations.iter().map(|(origin, _)| Finding::about(origin, "it has no path or bucket"));
        findings.errors.extend(incomplete);
        for path in ["aws_storage.s3_region", "aws_storage.s3_endpoint", "aws_storage.access_key_id"] {
            Reader { values: &given.values, findings }.refuse(path, "it needs a bucket");
        }
        all.push(Destination::Directory(".".into()));
    }
    all
}

fn destination(reader: &mut Reader<'_>) -> Option<Destination> {
    reader.refuse("google_storage.bucket", UNSERVED);
    reader.refuse("azure_blob_storage.container_name", UNSERVED);
    reader.warn_of_block("azure_blob_storage.", UNSERVED);
    if reader.text(BUCKET).is_none() {
        reader.warn_of_block("aws_storage.", "it has no effect without a bucket");
        return reader.text("local_storage.path").map(|path| Destination::Directory(path.into()));
    }
    reader.warn("local_storage.path", "it has no effect beside a bucket; for both, use \"backup_destinations\"");
    bucket(reader).map(|bucket| Destination::Bucket(Box::new(bucket)))
}

/// `None` only after an error.
fn bucket(reader: &mut Reader<'_>) -> Option<Bucket> {
    let name = reader.parse(BUCKET, "only the bucket's name, without s3:// or a prefix", plain_name);
    let region = reader.text("aws_storage.s3_region").or_else(|| input::variable("AWS_REGION"));
    let Some(region) = region.as_deref().and_then(plain_name) else {
        reader.refuse(BUCKET, "it needs a region such as us-east-1, in \"s3_region\" or -aws-s3-region");
        return None;
    };
    let key_prefix = match reader.text("aws_storage.s3_key_prefix").as_deref() {
        Some("/") => String::new(),
        _ => reader.key("aws_storage.s3_key_prefix").unwrap_or_else(|| "consul-snapshot".to_owned()),
    };
    Some(Bucket {
        forces_path_style: reader.switch("aws_storage.s3_force_path_style"),
        key_prefix,
        static_name: reader.key("aws_storage.s3_static_snapshot_name"),
        encryption: encryption(reader),
        access: access(reader),
        endpoint: endpoint(reader, &region)?,
        name: name?,
        region,
    })
}

/// A name that needs no escaping in a URL.
fn plain_name(text: &str) -> Option<String> {
    text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte)).then(|| text.to_owned())
}

fn endpoint(reader: &mut Reader<'_>, region: &str) -> Option<Endpoint> {
    const URL: &str = "a URL such as https://HOST:PORT";
    if reader.text("aws_storage.s3_endpoint").is_some() {
        return reader.parse("aws_storage.s3_endpoint", URL, Endpoint::parse);
    }
    let url =
        input::variable("AWS_S3_ENDPOINT").unwrap_or_else(|| aws::endpoint(&Environment::of_process(), "s3", region));
    let endpoint = Endpoint::parse(&url);
    if endpoint.is_none() {
        reader.refuse(BUCKET, &format!("its endpoint in AWS_S3_ENDPOINT or AWS_ENDPOINT_URL must be {URL}"));
    }
    endpoint
}

fn encryption(reader: &mut Reader<'_>) -> Encryption {
    let is_managed = reader.switch("aws_storage.s3_server_side_encryption");
    if reader.switch("aws_storage.s3_enable_kms") {
        return Encryption::Kms(reader.text("aws_storage.s3_kms_key"));
    }
    reader.refuse("aws_storage.s3_kms_key", "it needs \"s3_enable_kms\" or -aws-s3-enable-kms");
    if is_managed { Encryption::Managed } else { Encryption::Default }
}

fn access(reader: &mut Reader<'_>) -> Access {
    const ID: &str = "aws_storage.access_key_id";
    const SECRET: &str = "aws_storage.secret_access_key";
    reader.warn("aws_storage.iam_endpoint", "it has no effect: Quorate never calls IAM");
    if reader.text(ID).is_none() || reader.text(SECRET).is_none() {
        for path in [ID, SECRET, "aws_storage.session_token"] {
            reader.refuse(path, "an access key needs both its id and its secret");
        }
    }
    Access {
        access_key_id: reader.text(ID),
        secret_access_key: reader.text(SECRET).map(Into::into),
        session_token: reader.text("aws_storage.session_token").map(Into::into),
        role_arn: reader.text("aws_storage.role_arn"),
        role_session_name: reader.text("aws_storage.role_session_name"),
        web_identity_token_file: reader.text("aws_storage.web_identity_token_file").map(Into::into),
        sts_endpoint: reader.text("aws_storage.sts_endpoint"),
        ..Access::default()
    }
}

//! The block `aws_storage`.

use quorate_backup::Endpoint;
use quorate_backup::s3::{Bucket, Encryption};
use quorate_cloud::Environment;
use quorate_cloud::aws::{self, Access};

use super::values::{Reader, URL, plain_name};
use crate::input;

pub(super) const BUCKET: &str = "aws_storage.s3_bucket";

/// `None` only after an error.
pub(super) fn bucket(reader: &mut Reader<'_>) -> Option<Bucket> {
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
        endpoint: endpoint(reader),
        name: name?,
        region,
    })
}

fn endpoint(reader: &mut Reader<'_>) -> Option<Endpoint> {
    if reader.text("aws_storage.s3_endpoint").is_some() {
        return reader.endpoint("aws_storage.s3_endpoint");
    }
    let url = input::variable("AWS_S3_ENDPOINT").or_else(|| aws::custom_endpoint(&Environment::of_process(), "s3"))?;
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

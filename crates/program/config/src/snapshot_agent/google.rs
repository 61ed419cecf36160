//! The block `google_storage`.

use quorate_backup::Endpoint;
use quorate_backup::google::Bucket;

use super::values::{Reader, URL, plain_name};
use crate::input;

pub(super) const BUCKET: &str = "google_storage.bucket";
const ENDPOINT: &str = "https://storage.googleapis.com";
/// The variable with which Google's SDKs are pointed at an emulator.
const EMULATOR: &str = "STORAGE_EMULATOR_HOST";

/// `None` only after an error.
pub(super) fn bucket(reader: &mut Reader<'_>) -> Option<Bucket> {
    let name = reader.parse(BUCKET, "only the bucket's name, without gs:// or a prefix", plain_name)?;
    if let Some(endpoint) = reader.endpoint("google_storage.endpoint") {
        return Some(Bucket { name, endpoint, is_emulated: false });
    }
    let emulator = input::variable(EMULATOR);
    let emulator = emulator.map(|host| if host.contains("://") { host } else { format!("http://{host}") });
    let endpoint = Endpoint::parse(emulator.as_deref().unwrap_or(ENDPOINT));
    if endpoint.is_none() {
        reader.refuse(BUCKET, &format!("its endpoint in {EMULATOR} must be {URL}"));
    }
    Some(Bucket { name, endpoint: endpoint?, is_emulated: emulator.is_some() })
}

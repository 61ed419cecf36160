//! The services of configuration files, noted for `hand-back`, which reads no configuration: `{"ID":["NAME",["TAG"]]}`.

use std::path::Path;

use anyhow::Context as _;
use quorate_agent::store::consul::Defined;
use quorate_base::{Host, text_file};
use quorate_config::Settings;

use crate::agent::data_directory::{adopted_directory, directory_of_consul};

const FILE: &str = "services-v1.json";
/// Enough for the most services that an agent can have.
const FILE_BYTES_MAX: usize = 64 << 20;

/// Updates the file after the configuration was read, if the data directory was Consul's.
pub(crate) fn note_services(settings: &Settings) {
    let Some(directory) = directory_of_consul(settings) else { return };
    let host = Host::real();
    let adopted = adopted_directory(directory);
    let services = settings.definitions.services.iter().map(|definition| &definition.service);
    let defined: Defined = services.map(|it| (it.id.clone(), (it.name.clone(), it.tags.to_vec()))).collect();
    if !adopted.exists() || read(&host, directory).is_ok_and(|noted| noted == defined) {
        return;
    }
    if let Err(error) = text_file::replace(&*host.disk, &adopted, FILE, &serde_json::json!(defined).to_string()) {
        tracing::warn!(file = %adopted.join(FILE).display(), %error, "can't save the names of services for hand-back");
    }
}

pub(super) fn read(host: &Host, directory: &Path) -> anyhow::Result<Defined> {
    let path = adopted_directory(directory).join(FILE);
    let text = text_file::read(&*host.disk, &path, FILE_BYTES_MAX).with_context(|| path.display().to_string())?;
    quorate_json::from_str(text.as_deref().unwrap_or("{}"))
        .with_context(|| format!("{} is damaged; remove it", path.display()))
}

//! The block `azure_blob_storage`.

use quorate_backup::Endpoint;
use quorate_backup::azure::{Access, Container};
use quorate_cloud::azure::{Login, SharedKey};

use super::values::{Reader, plain_name};
use crate::input;

pub(super) const CONTAINER: &str = "azure_blob_storage.container_name";
const ACCOUNT: &str = "azure_blob_storage.account_name";
const KEY: &str = "azure_blob_storage.account_key";
const PRINCIPAL: &str = "azure_blob_storage.service_principal_id";
const SECRET: &str = "azure_blob_storage.service_principal_secret";
const TENANT: &str = "azure_blob_storage.tenant_id";

/// One of Azure's clouds.
#[derive(Clone, Copy)]
struct Cloud {
    name: &'static str,
    storage_domain: &'static str,
    login_host: &'static str,
}

/// The first is the default.
const CLOUDS: [Cloud; 4] = [
    Cloud { name: "AZUREPUBLICCLOUD", storage_domain: "core.windows.net", login_host: "login.microsoftonline.com" },
    Cloud { name: "AZURECHINACLOUD", storage_domain: "core.chinacloudapi.cn", login_host: "login.chinacloudapi.cn" },
    Cloud { name: "AZUREGERMANCLOUD", storage_domain: "core.cloudapi.de", login_host: "login.microsoftonline.de" },
    Cloud {
        name: "AZUREUSGOVERNMENTCLOUD",
        storage_domain: "core.usgovcloudapi.net",
        login_host: "login.microsoftonline.us",
    },
];

/// `None` only after an error.
pub(super) fn container(reader: &mut Reader<'_>) -> Option<Container> {
    let name = reader.parse(CONTAINER, "only the container's name, without a URL or a prefix", plain_name);
    if reader.text(ACCOUNT).is_none() {
        reader.refuse(CONTAINER, "it needs \"account_name\" or -azure-blob-account-name");
    }
    let is_account = |text: &str| text.bytes().all(|byte| byte.is_ascii_alphanumeric());
    let account = reader.parse(ACCOUNT, "only the account's name, of letters and digits", |text| {
        is_account(text).then(|| text.to_ascii_lowercase())
    })?;
    let cloud = cloud(reader);
    let usual = || Endpoint::parse(&format!("{account}.blob.{}", cloud.storage_domain));
    let endpoint = reader.endpoint("azure_blob_storage.endpoint").or_else(usual)?;
    Some(Container { access: access(reader, &account, cloud)?, name: name?, endpoint })
}

fn cloud(reader: &mut Reader<'_>) -> Cloud {
    let expected = format!("one of {}", CLOUDS.map(|cloud| cloud.name).join(", "));
    let by_name = |text: &str| CLOUDS.into_iter().find(|cloud| cloud.name.eq_ignore_ascii_case(text));
    reader.parse("azure_blob_storage.environment", &expected, by_name).unwrap_or(CLOUDS[0])
}

fn access(reader: &mut Reader<'_>, account: &str, cloud: Cloud) -> Option<Access> {
    if reader.text(KEY).is_some() {
        for path in [PRINCIPAL, SECRET, TENANT] {
            reader.warn(path, "it has no effect beside an account key");
        }
        let key = reader.parse(KEY, "an access key of the account, in Base64", |key| SharedKey::new(account, key))?;
        return Some(Access::Key(Box::new(key)));
    }
    if reader.text(PRINCIPAL).is_none() || reader.text(TENANT).is_none() {
        reader.refuse(SECRET, "it needs the ids of the service principal and of the tenant");
    }
    Some(Access::Login(Login {
        tenant: reader.text(TENANT),
        client: reader.text(PRINCIPAL),
        secret: reader.text(SECRET).map(Into::into),
        authority_host: Some(input::variable("AZURE_AUTHORITY_HOST").unwrap_or_else(|| cloud.login_host.to_owned())),
        metadata_endpoint: None,
    }))
}

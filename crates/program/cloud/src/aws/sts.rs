//! Temporary credentials for a role, from the Security Token Service.

use std::path::Path;

use super::signature::Credentials;
use crate::call::{Call, form};
use crate::client::Client;
use crate::error::Error;
use crate::local::read_token;

/// A role to assume.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Role<'a> {
    pub(super) arn: &'a str,
    pub(super) session: Option<&'a str>,
    pub(super) external_id: Option<&'a str>,
    pub(super) duration_seconds: Option<&'a str>,
}

/// Where roles are assumed.
pub(super) struct Sts<'a> {
    pub(super) endpoint: String,
    pub(super) region: &'a str,
    pub(super) client: &'a Client,
}

impl Sts<'_> {
    pub(super) async fn assume(&self, role: &Role<'_>, own: &Credentials) -> Result<Credentials, Error> {
        const ACTION: &str = "AssumeRole";
        let call = self.call(ACTION, role, ("ExternalId", role.external_id.unwrap_or_default()))?;
        granted(ACTION, own.signed(call, self.region, "sts")?).await
    }

    pub(super) async fn assume_with_token(&self, role: &Role<'_>, file: &Path) -> Result<Credentials, Error> {
        const ACTION: &str = "AssumeRoleWithWebIdentity";
        let token = read_token(file).await?;
        granted(ACTION, self.call(ACTION, role, ("WebIdentityToken", token.expose()))?.hiding(&token)).await
    }

    fn call(&self, action: &str, role: &Role<'_>, proof: (&str, &str)) -> Result<Call, Error> {
        let fields = [
            ("Action", action),
            ("Version", "2011-06-15"),
            ("RoleArn", role.arn),
            ("RoleSessionName", role.session.unwrap_or("quorate")),
            ("DurationSeconds", role.duration_seconds.unwrap_or_default()),
            proof,
        ];
        Ok(Call::post_form(&format!("{}/", self.endpoint), form(&fields))?.through(self.client))
    }
}

async fn granted(action: &str, call: Call) -> Result<Credentials, Error> {
    let answer = call.xml().await.map_err(|error| error.about(action))?;
    let field = |name| answer.text_of(&format!("{action}Result/Credentials/{name}")).map(str::trim);
    Credentials::of(["AccessKeyId", "SecretAccessKey", "SessionToken"].map(field))
        .ok_or_else(|| Error::new("the answer has no credentials").about(action))
}

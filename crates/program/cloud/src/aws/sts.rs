//! Temporary credentials for a role, from the Security Token Service.

use std::path::Path;

use super::signature::Credentials;
use crate::call::{Call, form};
use crate::error::Error;
use crate::local::read_token;

/// A role, and where to assume it.
pub(super) struct Role<'a> {
    pub(super) arn: &'a str,
    pub(super) session: &'a str,
    pub(super) endpoint: String,
}

impl Role<'_> {
    pub(super) async fn assume(&self, own: &Credentials, region: &str) -> Result<Credentials, Error> {
        const ACTION: &str = "AssumeRole";
        granted(ACTION, own.signed(self.call(ACTION, "")?, region, "sts")?).await
    }

    pub(super) async fn assume_with_token(&self, file: &Path) -> Result<Credentials, Error> {
        const ACTION: &str = "AssumeRoleWithWebIdentity";
        let token = read_token(file).await?;
        granted(ACTION, self.call(ACTION, token.expose())?.hiding(&token)).await
    }

    fn call(&self, action: &str, token: &str) -> Result<Call, Error> {
        let fields = [
            ("Action", action),
            ("Version", "2011-06-15"),
            ("RoleArn", self.arn),
            ("RoleSessionName", self.session),
            ("WebIdentityToken", token),
        ];
        Call::post_form(&format!("{}/", self.endpoint), form(&fields))
    }
}

async fn granted(action: &str, call: Call) -> Result<Credentials, Error> {
    let answer = call.xml().await.map_err(|error| error.about(action))?;
    let field = |name| answer.text_of(&format!("{action}Result/Credentials/{name}")).map(str::trim);
    Credentials::of(["AccessKeyId", "SecretAccessKey", "SessionToken"].map(field))
        .ok_or_else(|| Error::new("the answer has no credentials").about(action))
}

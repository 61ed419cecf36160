//! Asks Kubernetes whose service account token this is: a TokenReview, and then the ServiceAccount itself.

use serde_json::{Value, json};

use crate::error::Error;
use crate::identity::Identity;
use crate::remote::{Call, Remote};
use crate::settings::KubernetesSettings;
use crate::token::Token;
use crate::url::escaped;

/// The annotation of a service account that replaces its name.
const NAME_ANNOTATION: &str = "consul.hashicorp.com/service-name";

/// The API server of one Kubernetes cluster.
pub(crate) struct Kubernetes {
    pub(crate) settings: KubernetesSettings,
    pub(crate) remote: Remote,
}

impl Kubernetes {
    /// The service account that a token belongs to.
    pub(crate) async fn verify(&self, token: &str) -> Result<Identity, Error> {
        Token::parse(token).map_err(|problem| format!("failed to parse and validate JWT: {problem}"))?;
        let review =
            json!({ "kind": "TokenReview", "apiVersion": "authentication.k8s.io/v1", "spec": { "token": token } });
        let review = self.ask("/apis/authentication.k8s.io/v1/tokenreviews", Some(review)).await?;
        let status = &review["status"];
        let (namespace, name) = account_of(status).map_err(|problem| format!("lookup failed: {problem}"))?;
        let path = format!("/api/v1/namespaces/{}/serviceaccounts/{}", escaped(namespace), escaped(name));
        let account = self.ask(&path, None).await.map_err(|problem| format!("annotation lookup failed: {problem}"))?;
        let name = account["metadata"]["annotations"][NAME_ANNOTATION].as_str().unwrap_or(name);
        Ok(Identity::of_service_account(namespace, name, status["user"]["uid"].as_str().unwrap_or_default()))
    }

    async fn ask(&self, path: &str, body: Option<Value>) -> Result<Value, Error> {
        let url = format!("{}{path}", self.settings.api.url);
        let authorization = Some(format!("Bearer {}", self.settings.reviewer));
        let body = body.map(|body| ("application/json", body.to_string()));
        let answer = self.remote.call(Call { url: &url, authorization, body }).await?;
        match (answer.status(), quorate_json::from_slice::<Value>(answer.body())) {
            (status, Ok(object)) if status.is_success() => Ok(object),
            (status, Err(_)) if status.is_success() => Err(format!("{url}: the answer is not JSON").into()),
            (_, Ok(object)) if object["kind"] == "Status" => Err(object["message"].as_str().unwrap_or_default().into()),
            (status, _) => Err(format!("{url}: {status}").into()),
        }
    }
}

/// The namespace and the name in the status of a review.
fn account_of(status: &Value) -> Result<(&str, &str), &str> {
    if let Some(error) = status["error"].as_str().filter(|error| !error.is_empty()) {
        return Err(error);
    }
    if status["authenticated"] != true {
        return Err("service account jwt not valid");
    }
    match status["user"]["username"].as_str().unwrap_or_default().split(':').collect::<Vec<_>>()[..] {
        ["system", "serviceaccount", namespace, name] => Ok((namespace, name)),
        [_, _, _, _] => Err("username returned is not a service account"),
        _ => Err("unexpected username format"),
    }
}

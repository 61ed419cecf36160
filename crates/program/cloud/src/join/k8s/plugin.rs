//! Credential plugins: the programs that a kubeconfig names under `exec`. EKS, GKE and AKS all use them.

use std::path::Path;
use std::process::Stdio;

use serde_json::{Value, json};
use tokio::io::AsyncReadExt as _;
use tokio::process::Command;

use super::server::Server;
use crate::error::Error;
use crate::json::{list, parse, required, text};
use crate::local::FILE_BYTES_MAX;
use crate::secret::Secret;

/// What a plugin with `provideClusterInfo` learns about a kubeconfig's cluster.
pub(super) fn cluster_info(cluster: &Value, authorities_base64: Option<String>) -> Value {
    let own = list(&cluster["extensions"]).iter().find(|it| it["name"] == "client.authentication.k8s.io/exec");
    json!({
        "server": cluster["server"],
        "tls-server-name": cluster["tls-server-name"],
        "insecure-skip-tls-verify": cluster["insecure-skip-tls-verify"],
        "certificate-authority-data": authorities_base64,
        "config": own.map(|own| &own["extension"]),
    })
}

/// Runs the plugin, and uses the token or certificate that it prints. It is killed if the lookup times out.
pub(super) async fn log_in(
    server: &mut Server,
    exec: &Value,
    directory: &Path,
    cluster_info: Value,
) -> Result<(), Error> {
    let name = required(exec, "command")?;
    let mut spec = json!({ "interactive": false });
    if exec["provideClusterInfo"].as_bool() == Some(true) {
        spec["cluster"] = cluster_info;
    }
    let request = json!({ "apiVersion": required(exec, "apiVersion")?, "kind": "ExecCredential", "spec": spec });
    let mut command = Command::new(if name.contains('/') { directory.join(name) } else { name.into() });
    for argument in list(&exec["args"]) {
        command.arg(argument.as_str().ok_or_else(|| Error::new("args must be strings"))?);
    }
    for variable in list(&exec["env"]) {
        command.env(required(variable, "name")?, text(&variable["value"]).unwrap_or_default());
    }
    command.env("KUBERNETES_EXEC_INFO", request.to_string());

    let answer = parse(&output(command).await.map_err(|error| error.about(name))?)?;
    let status = &answer["status"];
    server.token = text(&status["token"]).map(Secret::from);
    match text(&status["clientCertificateData"]) {
        Some(certificate) => server.present(certificate.as_bytes(), required(status, "clientKeyData")?.as_bytes()),
        None => required(status, "token").map(drop),
    }
}

async fn output(mut command: Command) -> Result<Vec<u8>, Error> {
    // Its messages may have secrets.
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null()).kill_on_drop(true);
    let mut child = command.spawn().map_err(Error::new)?;
    let mut printed = Vec::new();
    if let Some(stdout) = child.stdout.take() {
        stdout.take(FILE_BYTES_MAX).read_to_end(&mut printed).await.map_err(Error::new)?;
    }
    let status = child.wait().await.map_err(Error::new)?;
    if status.success() { Ok(printed) } else { Err(Error::new(format!("{status}; run it by hand to see why"))) }
}

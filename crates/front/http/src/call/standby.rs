//! Requests to a server that waits for a migration.

use quorate_node::extension::Migrator;
use quorate_protocol::{Body, ReadError, Refusal, Request, Served};

use super::Call;

impl Call {
    /// Such a server refuses programs. With `?rehearsal`, its operator may read the state that it has.
    pub(super) async fn serve_on_standby(&self, request: Request) -> Served {
        let node = &self.server.node;
        if matches!(request.body, Body::Ask(_) | Body::Save(_)) && self.parameters.has("rehearsal") {
            let read = async { self.migrator().await?.read(request.body, self.peer).await };
            return Served::Now(read.await);
        }
        match node.serve(request).await {
            // Other nodes should treat it as stopped, but people should not read that it is.
            Served::Now(Err(Refusal::NotRead(ReadError::Stopped(reason)))) => Served::Now(Err(Refusal::Failed(reason))),
            served => served,
        }
    }

    /// The steps of a migration, if the caller may direct one here.
    pub(crate) async fn migrator(&self) -> Result<Box<dyn Migrator>, Refusal> {
        let migrations = self.server.local.as_ref().and_then(|local| local.hooks.migrations.as_ref());
        let absent = || Refusal::Conflict("this build of Quorate can't migrate from Consul".to_owned());
        migrations.ok_or_else(absent)?.direct(self.caller()).await
    }
}

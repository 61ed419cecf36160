//! No server's state uses a format that the server can't read: the leader moves to a newer one only when every member
//! can read it.

use super::{Property, View};

#[derive(Default)]
pub(super) struct Formats;

impl Property for Formats {
    fn check(&mut self, view: &View<'_>) -> Result<(), String> {
        for server in view.servers {
            let active = server.inside.state.format();
            let newest = server.status.format_newest;
            if active > newest {
                return Err(format!("format {active} is active on {}, which reads {newest}", server.status.name));
            }
        }
        Ok(())
    }
}

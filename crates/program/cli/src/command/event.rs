//! `event`.

use quorate_api::UserEvent;
use regex::Regex;

use super::output::{Failure, print, require};
use crate::flags::EventFlags;

/// Refuses filters that no agent could match.
pub(super) fn check_filters(node: &str, service: &str, tag: &str) -> Result<(), Failure> {
    for (pattern, what) in [(node, "node"), (service, "service"), (tag, "tag")] {
        Regex::new(pattern).map_err(Failure::of(&format!("Failed to compile {what} filter regexp")))?;
    }
    if !tag.is_empty() && service.is_empty() {
        return Err(Failure::new("Cannot provide tag filter without service filter."));
    }
    Ok(())
}

/// Fires an event.
pub(super) async fn event(flags: EventFlags) -> Result<(), Failure> {
    require(&flags.name, "Event name must be specified")?;
    check_filters(&flags.node, &flags.service, &flags.tag)?;
    if flags.arguments.len() > 1 {
        return Err(Failure::new("Too many command line arguments."));
    }
    let payload = flags.arguments.into_iter().next().map(std::ffi::OsString::into_encoded_bytes);
    let event = UserEvent {
        name: flags.name.into(),
        payload: payload.filter(|payload| !payload.is_empty()).map(|payload| quorate_api::kv::Bytes64(payload.into())),
        node_filter: flags.node.into(),
        service_filter: flags.service.into(),
        tag_filter: flags.tag.into(),
        ..UserEvent::default()
    };
    let client = flags.http.client().await?;
    let fired = client.event_fire(&event).await.map_err(Failure::of("Error firing event"))?;
    print(format!("Event ID: {}", fired.id))
}

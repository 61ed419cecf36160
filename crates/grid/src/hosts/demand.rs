//! How a later start of a subsystem asks an earlier one for its states.

use quorate_actor::Reply;
use tokio::sync::oneshot;

use super::image::Image;
use super::messages::{Page, ParcelId, Request, Response, Want};

/// What a later start wants from this one.
pub(super) enum Demand {
    Page(Request, Reply<Response>),
    /// From the same process.
    States(oneshot::Sender<Image>),
}

impl Demand {
    /// What [`Fetch`](crate::hosts::messages::ToHost::Fetch) asks for. It has no way to hear of a failure, and tries
    /// again.
    pub(super) fn fetch(offset: usize, reply: Reply<Option<Page>>) -> Self {
        let reply = Reply::from_fn(move |response| match response {
            Ok(Response::Page(_, page)) => reply.send(Some(page)),
            Ok(Response::Gone) => reply.send(None),
            Ok(Response::Failed(_)) | Err(_) => {}
        });
        Self::Page(Request { id: ParcelId::default(), want: Want::Image, offset }, reply)
    }
}

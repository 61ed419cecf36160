//! The way of an image from one start of a subsystem to the next.

use bytes::Bytes;
use tokio::time::sleep;

use super::Worker;
use crate::hosts::messages::{Page, Route, ToHost};
use crate::hosts::post::{Letter, TICK};

/// How many bytes of an image one answer carries. It fits the default limit of a message.
const PAGE_BYTES: usize = 1 << 20;

pub(super) fn page_of(image: &Bytes, offset: usize) -> Page {
    let end = image.len().min(offset.saturating_add(PAGE_BYTES));
    Page { bytes: image.slice(offset.min(end)..end), is_last: end == image.len() }
}

impl Worker {
    /// `None` if the earlier start has ended. If its host is evicted instead, this task is ended.
    pub(super) async fn fetch(&self, from: &Route) -> Option<Vec<u8>> {
        let (host, generation, mut image) = (self.post.host_at(&from.node), from.generation, Vec::new());
        loop {
            let (path, offset) = (self.name.clone(), image.len());
            let Ok(page) = host.ask(|reply| ToHost::Fetch { path, generation, offset, reply }).await else {
                sleep(TICK).await;
                continue;
            };
            let Page { bytes, is_last } = page?;
            image.extend_from_slice(&bytes);
            if is_last {
                return Some(image);
            }
        }
    }

    /// Keeps the image until a later start runs. If that one dies first, the next gets it.
    pub(super) async fn hand_over(&mut self, image: Bytes) -> Result<(), String> {
        while let Some(letter) = self.inbox.letters.recv().await {
            if let Letter::Fetch(offset, reply) = letter {
                reply.send(Some(page_of(&image, offset)));
            }
        }
        Ok(())
    }
}

//! Where pipelines leave the lags of their sources, for a host or a monitor to read.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use super::lag::Lag;
use crate::lock;

/// By the name of the source. There is one for each pipeline that is running, at most.
#[derive(Clone, Default)]
pub(crate) struct Lags(Arc<Mutex<BTreeMap<String, Lag>>>);

/// The entry of one source. It is removed when this is dropped.
pub(crate) struct LagEntry {
    lags: Lags,
    name: String,
}

impl Lags {
    pub(crate) fn entry(&self, name: &str) -> LagEntry {
        LagEntry { lags: self.clone(), name: name.to_owned() }
    }

    pub(crate) fn all(&self) -> BTreeMap<String, Lag> {
        lock(&self.0).clone()
    }
}

impl LagEntry {
    pub(crate) fn set(&self, lag: Option<Lag>) {
        let mut all = lock(&self.lags.0);
        match lag {
            Some(lag) => all.insert(self.name.clone(), lag),
            None => all.remove(&self.name),
        };
    }
}

impl Drop for LagEntry {
    fn drop(&mut self) {
        self.set(None);
    }
}

//! The auth methods of the state, each built at its first use and kept while its settings stay the same.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use quorate_base::Host;
use quorate_base::panics::OrAbort as _;
use quorate_state::{AuthMethod, State};

use crate::error::Error;
use crate::identity::Identity;
use crate::method::{KINDS, Method};
use crate::web::Web;

/// The methods that have been used. There are never more than the state had when the last one was built.
pub struct Methods {
    host: Host,
    web: Arc<dyn Web>,
    built: Mutex<BTreeMap<String, Built>>,
}

struct Built {
    from: Arc<AuthMethod>,
    /// Settings from an archive were never checked, so they may be invalid.
    method: Result<Arc<Method>, Error>,
}

impl Built {
    fn is_from(&self, stored: &AuthMethod) -> bool {
        self.from.kind == stored.kind && self.from.config == stored.config
    }
}

impl Methods {
    /// None yet.
    pub fn new(host: Host, web: Arc<dyn Web>) -> Self {
        Self { host, web, built: Mutex::default() }
    }

    /// Checks the type and the settings of a method that is about to be written. That may ask its provider. Returns its
    /// [blank identity](Method::blank_identity).
    pub async fn check(&self, method: &AuthMethod) -> Result<Identity, Error> {
        if !KINDS.contains(&method.kind.as_str()) {
            return Err(format!("Invalid Auth Method: Type should be one of: [{}]", KINDS.join(" ")).into());
        }
        let checked = async {
            let built = self.build(method)?;
            built.check().await.map(|()| built.blank_identity())
        };
        checked.await.map_err(|error| format!("Invalid Auth Method: {error}").into())
    }

    /// A method of this state, ready for logins.
    pub fn get(&self, stored: &Arc<AuthMethod>, state: &State) -> Result<Arc<Method>, Error> {
        let mut built = self.built.lock().or_abort();
        if !built.get(&stored.name).is_some_and(|old| old.is_from(stored)) {
            built.retain(|name, old| state.auth_method(name).is_some_and(|now| now.name == *name && old.is_from(now)));
            built.insert(stored.name.clone(), Built { from: stored.clone(), method: self.build(stored).map(Arc::new) });
        }
        let invalid = |error| format!("auth method validator for {:?} could not be initialized: {error}", stored.name);
        built[&stored.name].method.clone().map_err(|error| invalid(error).into())
    }

    fn build(&self, stored: &AuthMethod) -> Result<Method, Error> {
        Method::new(&stored.kind, &stored.config.exposed, &self.host, &self.web)
    }
}

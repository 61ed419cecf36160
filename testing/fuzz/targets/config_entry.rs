//! Config entries, intentions and SPIFFE ids. An entry that was decoded and encoded can be decoded again.

#![no_main]

use libfuzzer_sys::fuzz_target;
use quorate_mesh::model::ChainOverrides;
use quorate_mesh::{ConfigRequest, Context, Entry, Identity, archived, plan};
use quorate_state::State;

fuzz_target!(|bytes: &[u8]| {
    let text = String::from_utf8_lossy(bytes);
    drop((archived::read(bytes), ChainOverrides::from_json(bytes), Identity::parse(&text)));
    let request = match Entry::from_file(&text) {
        Ok(entry) => {
            let again = Entry::from_json(entry.to_json().as_bytes()).unwrap();
            assert_eq!((again.kind(), again.name()), (entry.kind(), entry.name()));
            ConfigRequest::Put { entry: entry.to_json(), cas: None }
        }
        Err(_) => ConfigRequest::UpsertIntention(text.into()),
    };
    let context = Context { datacenter: "dc1", trust_domain: "", allows_by_default: false, allows: &|_, _, _| true };
    drop(plan(&State::new(), &request, &context, 0, ""));
});

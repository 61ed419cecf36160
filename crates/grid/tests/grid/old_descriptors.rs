//! Programs that use the first type of descriptors.

#![expect(deprecated, reason = "it tests the adapters")]

use quorate_grid::deployment::{Descriptor, OnDeath, OnPoison, Overview, Plan};

use crate::hosts::{add, around};
use crate::machines::Machines;

#[test]
fn a_policy_is_never_taken_for_a_host_or_changed_unnoticed() {
    let (system, entry) = (around(add), "$on_poison=set_aside");
    let current = Descriptor::new(1, "a", OnDeath::Wait).on_poison(OnPoison::SetAside);
    assert!(!current.names(entry));
    let current = current.spare("b").with_spares(["c"]);
    assert!(current.spare_hosts().eq(["c"]) && current.poison_policy() == OnPoison::SetAside);
    let schema = system.schema();
    let plan = |host| Plan::new((schema, Some(&current)), (schema, &Descriptor::new(2, host, OnDeath::Wait)));
    assert!(plan(entry).unwrap_err().to_string().contains("is a setting, not a host"));
    assert!(plan("a").unwrap().to_string().contains("on_poison changes from \"set_aside\" to \"stop\""));
}

#[tokio::test(start_paused = true)]
async fn hosts_and_overviews_take_and_return_it() {
    let text =
        r#"version = 1  on_poison = "set_aside"  discard = ["/old"]  place "/" { host = "a" on_death = "wait" }"#;
    let descriptor = Descriptor { version: 2, ..Descriptor::parse(text).unwrap() };
    let machines = Machines::start(&around(add), 0, &["a"]).await;
    let host = machines.host("a");
    host.plan(&descriptor).unwrap();
    host.apply(descriptor.clone()).await.unwrap();
    assert_eq!(host.descriptor().as_ref(), Some(&descriptor));
    assert!(host.current_descriptor().unwrap().discard.contains("/old"));

    let overview = Overview::new(Some((1, descriptor.to_string().as_bytes())), []);
    assert_eq!((overview.descriptor(), overview.written), (Some(descriptor.clone()), Some(Ok(descriptor))));
}

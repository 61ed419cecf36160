//! Keys: changed in service, refused, and kept.

use std::path::Path;
use std::time::Duration;

use quorate_fakes::MemoryNetwork;
use quorate_gossip::Settings;
use quorate_gossip::keyring::{Key, Keyring};
use quorate_gossip::wire::Options;
use quorate_gossip::wire::serf::Question::{InstallKey, ListKeys, RemoveKey, UseKey};
use quorate_gossip::wire::serf::Status;
use tokio::time::sleep;

use crate::members::BAD;
use crate::members::machine::{Machine, event, pool, wait};

fn key(byte: u8) -> Key {
    Key::new(&[byte; 32]).unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_key_is_replaced_under_traffic() {
    let network = MemoryNetwork::new(1);
    network.set_weather(BAD);
    let mut machines = pool(&network, 10, |settings| settings.key = Some(key(1))).await;
    let gossip = machines[3].gossip().clone();
    let traffic = async {
        for number in 0..200 {
            machines[number % 10].gossip().fire(event(format!("event-{number}"))).unwrap();
            sleep(Duration::from_millis(100)).await;
        }
    };
    let change = async {
        let installed = gossip.ask_about_keys(InstallKey, Some(&key(2)), 3).await.unwrap();
        assert_eq!((installed.members, installed.answers, installed.failures.len()), (10, 10, 0), "{installed:?}");
        let used = gossip.ask_about_keys(UseKey, Some(&key(2)), 3).await.unwrap();
        assert!(used.failures.is_empty(), "{used:?}");
        let removed = gossip.ask_about_keys(RemoveKey, Some(&key(1)), 3).await.unwrap();
        assert!(removed.failures.is_empty(), "{removed:?}");
        let listed = gossip.ask_about_keys(ListKeys, None, 3).await.unwrap();
        assert_eq!(listed.keys, [(key(2).to_base64(), 10)].into());
        assert_eq!(listed.primary_keys, listed.keys);
    };
    tokio::join!(traffic, change);
    wait("all events arrive", || machines.iter().all(|machine| machine.events.lock().unwrap().len() == 200)).await;
    assert!(machines.iter().all(|machine| machine.count(Status::Alive) == 10));

    // The new key survives a crash, and counts although the settings still have the old one.
    let settings = Settings { key: Some(key(1)), ..machines[5].settings() };
    machines[5].start(settings);
    wait("it is back", || machines.iter().all(|machine| machine.count(Status::Alive) == 10)).await;
}

#[tokio::test(start_paused = true)]
async fn a_report_names_each_member_that_failed() {
    let network = MemoryNetwork::new(2);
    let machines = pool(&network, 4, |settings| settings.key = Some(key(1))).await;
    machines[1].disk.cut_power_after(0);
    machines[2].disk.set_hook(|_, _| Err(std::io::Error::other("no space is left")));
    let report = machines[0].gossip().ask_about_keys(InstallKey, Some(&key(2)), 0).await.unwrap();
    let failures: Vec<String> = report.failures.iter().map(|(node, why)| format!("{node}: {why}")).collect();
    let expected = ["node-2: it did not answer in time", "node-3: the keys can't be saved: no space is left"];
    assert_eq!(failures, expected);
    // A key that was not saved is not used either.
    let listed = machines[0].gossip().ask_about_keys(ListKeys, None, 0).await.unwrap();
    assert_eq!(listed.keys[&key(2).to_base64()], 2);

    let report = machines[0].gossip().ask_about_keys(RemoveKey, Some(&key(1)), 0).await.unwrap();
    let reason = "this is the primary key; make a different key primary first";
    assert_eq!(report.failures[&**machines[3].gossip().name()], reason);
}

#[tokio::test(start_paused = true)]
async fn a_member_that_the_rumour_has_missed_is_asked_again() {
    let network = MemoryNetwork::new(5);
    let machines = pool(&network, 2, |settings| settings.key = Some(key(1))).await;
    network.cut(machines[0].ip(), machines[1].ip());
    let mend = async {
        sleep(Duration::from_millis(1_500)).await;
        assert_eq!(machines[0].gossip().statistics().waiting, [0; 3], "the rumour is over");
        network.mend();
    };
    let (report, ()) = tokio::join!(machines[0].gossip().ask_about_keys(ListKeys, None, 0), mend);
    assert_eq!(report.unwrap().answers, 2);
}

#[tokio::test(start_paused = true)]
async fn members_with_and_without_keys_say_why_they_do_not_understand_each_other() {
    let network = MemoryNetwork::new(3);
    let mut machines = [Machine::new(&network, 1), Machine::new(&network, 2)];
    let with_key = Settings { key: Some(key(1)), ..machines[0].settings() };
    machines[0].start(with_key);
    let without = machines[1].settings();
    machines[1].start(without);
    let [one, two] = &machines;
    let join = async |from: &Machine, to: &Machine| from.gossip().join(to.address()).await.unwrap_err().to_string();
    let expected = "can't join the pool of 10.0.0.1:8301: the answer can't be read: it is encrypted with a key that this \
        member does not have";
    assert_eq!(join(two, one).await, expected);
    let expected = "can't join the pool of 10.0.0.2:8301: the answer can't be read: it is not encrypted, but this member \
        has a gossip key";
    assert_eq!(join(one, two).await, expected);

    let report = two.gossip().ask_about_keys(InstallKey, Some(&key(1)), 0).await.unwrap();
    assert_eq!(
        report.failures[&**two.gossip().name()],
        "this member does not encrypt gossip; start it with a key first"
    );
    assert_eq!(Keyring::load(&one.disk, Path::new("/data/serf")).unwrap().unwrap().keys(), [key(1)]);
}

#[tokio::test(start_paused = true)]
async fn encryption_is_switched_on_member_by_member() {
    let network = MemoryNetwork::new(4);
    let mut machines = pool(&network, 4, |_| {}).await;
    // First everyone gets the key, then everyone encrypts, and then nobody accepts anything else.
    for (verify_outgoing, verify_incoming) in [(false, false), (true, false), (true, true)] {
        for restarted in 0..machines.len() {
            let options = Options { verify_outgoing, verify_incoming, ..Options::default() };
            let settings = Settings { key: Some(key(1)), options, ..machines[restarted].settings() };
            machines[restarted].gossip().stop().await;
            machines[restarted].start(settings);
            let is_back = || machines.iter().all(|machine| machine.count(Status::Alive) == machines.len());
            wait("the restarted member is back", is_back).await;
            sleep(Duration::from_secs(20)).await;
            assert!(is_back());
        }
    }
}

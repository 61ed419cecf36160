//! The whole agent: catalog, files and runs.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crate::support::{Memory, TIMEOUT, check, runnable, service};
use quorate_agent::{Agent, AgentError, CheckDefinition, CheckSettings, ServiceDefinition, Settings};
use quorate_base::{Disk, Host, OpenMode};
use quorate_fakes::FaultyDisk;
use quorate_state::CheckStatus::{Critical, Passing, Warning};
use quorate_state::{Check, CheckStatus, Node, Service};

/// Starts an agent with its files on this disk.
pub(crate) fn start(
    disk: &Arc<FaultyDisk>,
    catalog: &Memory,
    services: Vec<ServiceDefinition>,
    checks: Vec<CheckDefinition>,
) -> Agent {
    let host = Host { disk: disk.clone(), ..Host::real() };
    let settings = Settings {
        node: Node { name: "here".into(), address: "10.0.0.1".into(), ..Node::default() },
        protected: vec!["consul".into(), "serfHealth".into()],
        directory: Some(PathBuf::from("/data/agent")),
        checks: CheckSettings { enable_scripts: true, ..CheckSettings::default() },
        full_sync_interval: Duration::from_millis(200),
        interval_min: Duration::from_millis(20),
        ..Settings::default()
    };
    Agent::start(settings, host.clone(), host, Arc::new(catalog.clone()), services, checks).expect("it starts")
}

pub(crate) fn disk() -> Arc<FaultyDisk> {
    Arc::new(FaultyDisk::new(64 << 20))
}

fn state_of(agent: &Agent, id: &str) -> Option<(CheckStatus, String)> {
    agent.look(|machine| machine.checks().get(id).map(|check| (check.status, check.output.clone())))
}

#[tokio::test]
async fn the_catalog_follows_the_agent() {
    let catalog = Memory::default();
    let agent = start(&disk(), &catalog, Vec::new(), Vec::new());
    agent.register_service(service(r#"{"Name":"web","Check":{"TTL":"1h"}}"#), false).await.unwrap();
    catalog.until("registered", |held| Memory::status(held, "service:web") == Some(Critical)).await;
    agent.update_ttl("service:web", Passing, String::new()).await.unwrap();
    catalog.until("passing", |held| Memory::status(held, "service:web") == Some(Passing)).await;
    agent.deregister_service("web").await.unwrap();
    catalog.until("gone", |held| held.services.is_empty() && held.checks.is_empty()).await;
}

#[tokio::test]
async fn reports_are_taken_while_the_disk_hangs() {
    let catalog = Memory::default();
    let disk = disk();
    let agent = start(&disk, &catalog, Vec::new(), Vec::new());
    agent.register_check(check(r#"{"Name":"ttl","TTL":"1h"}"#)).await.unwrap();
    // Every operation waits until the sender is dropped.
    let (_hanging, released) = std::sync::mpsc::channel::<()>();
    let released = std::sync::Mutex::new(released);
    disk.set_hook(move |_, _| {
        let _ = released.lock().map(|released| released.recv());
        Ok(())
    });
    for status in [Passing, Warning] {
        let reported = tokio::time::timeout(TIMEOUT, agent.update_ttl("ttl", status, String::new())).await;
        reported.expect("it doesn't wait for the disk").unwrap();
        catalog.until("it is reported", |held| Memory::status(held, "ttl") == Some(status)).await;
    }
}

#[tokio::test]
async fn an_alias_of_another_node_follows_it() {
    let catalog = Memory::default();
    let agent = start(&disk(), &catalog, Vec::new(), Vec::new());
    // The catalog in memory has only one node. The agent leaves these two entries alone.
    catalog.with(|held| held.services.insert("consul".into(), Service { id: "consul".into(), ..Service::default() }));
    // With this interval, only a change makes it look again during the test.
    let alias = r#"{"Name":"far","AliasNode":"elsewhere","AliasService":"consul","Interval":"1h"}"#;
    agent.register_check(check(alias)).await.unwrap();
    catalog.until("passing", |held| Memory::status(held, "far") == Some(Passing)).await;
    for status in [Critical, Warning, Passing] {
        catalog.with(|held| {
            let check = Check { id: "serfHealth".into(), service_id: "consul".into(), status, ..Check::default() };
            held.checks.insert("serfHealth".into(), check);
        });
        catalog.until("the status of its target", |held| Memory::status(held, "far") == Some(status)).await;
    }
    agent.deregister_check("far").await.unwrap();
    catalog.until("gone", |held| !held.checks.contains_key("far")).await;
}

#[tokio::test]
async fn a_wiped_catalog_is_filled_and_unknown_entries_are_removed() {
    let catalog = Memory::default();
    let agent = start(&disk(), &catalog, Vec::new(), Vec::new());
    agent.register_service(service(r#"{"Name":"web"}"#), false).await.unwrap();
    catalog.until("registered", |held| held.services.contains_key("web")).await;
    catalog.with(|held| held.services.clear());
    catalog.until("filled again", |held| held.services.contains_key("web")).await;
    catalog.with(|held| {
        for id in ["stray", "consul"] {
            held.services.insert(id.into(), Service { id: id.into(), ..Service::default() });
        }
        for id in ["stray", "serfHealth"] {
            held.checks.insert(id.into(), Check { id: id.into(), ..Check::default() });
        }
    });
    catalog
        .until("unknown entries removed", |held| {
            held.services.keys().eq(["consul", "web"]) && held.checks.keys().eq(["serfHealth"])
        })
        .await;
}

#[tokio::test(start_paused = true)]
async fn all_entries_are_read_after_each_change_and_only_then() {
    let catalog = Memory::default();
    let node = Node { name: "here".into(), address: "10.0.0.1".into(), ..Node::default() };
    let settings = Settings { node: node.clone(), full_sync_interval: Duration::from_hours(1), ..Settings::default() };
    let host = Host::seeded(1);
    let there = Arc::new(catalog.clone());
    let agent = Agent::start(settings, host.clone(), host, there, Vec::new(), Vec::new()).unwrap();
    catalog.until("the node is registered", |held| held.node.as_ref() == Some(&node)).await;
    for port in 1..=3 {
        agent.register_service(service(&format!(r#"{{"Name":"web","Port":{port}}}"#)), false).await.unwrap();
        catalog.until("written", |held| held.services.get("web").is_some_and(|web| web.port == port)).await;
        tokio::time::sleep(Duration::from_secs(10)).await;
    }
    let views = || catalog.look(|held| held.views);
    let before = views();
    tokio::time::sleep(Duration::from_mins(10)).await;
    assert_eq!(views(), before, "a quiet agent compares nothing");
    // The agent's own write follows the change at once, and must not hide it.
    catalog.with(|held| held.services.clear());
    agent.register_service(service(r#"{"Name":"other"}"#), false).await.unwrap();
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert!(catalog.look(|held| held.services.contains_key("web")));
}

#[tokio::test(start_paused = true)]
async fn unknown_entries_are_removed_right_after_a_restore() {
    let catalog = Memory::default();
    let settings = Settings { full_sync_interval: Duration::from_hours(1), ..Settings::default() };
    let host = Host::seeded(1);
    let there = Arc::new(catalog.clone());
    let _agent = Agent::start(settings, host.clone(), host, there, Vec::new(), Vec::new()).unwrap();
    catalog.until("registered", |held| held.node.is_some()).await;
    catalog.with(|held| held.services.insert("old".into(), Service { id: "old".into(), ..Service::default() }));
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert_eq!(catalog.look(|held| held.services.len()), 1, "what was written directly stays for a while");
    catalog.with(|held| held.restores += 1);
    catalog.until("removed", |held| held.services.is_empty()).await;
}

#[tokio::test(start_paused = true)]
async fn an_agent_that_leaves_does_not_register_again() {
    let catalog = Memory::default();
    let agent = start(&disk(), &catalog, Vec::new(), Vec::new());
    catalog.until("registered", |held| held.node.is_some()).await;
    agent.stop_syncing().await;
    catalog.with(|held| held.node = None);
    tokio::time::sleep(Duration::from_mins(1)).await;
    assert!(catalog.look(|held| held.node.is_none()));
}

#[tokio::test]
async fn an_unreachable_catalog_is_updated_later() {
    let catalog = Memory::default();
    catalog.with(|held| held.is_away = true);
    let agent = start(&disk(), &catalog, Vec::new(), Vec::new());
    agent.register_service(service(r#"{"Name":"web"}"#), false).await.unwrap();
    agent.register_check(check(r#"{"Name":"disk","TTL":"1h"}"#)).await.unwrap();
    catalog.with(|held| held.is_away = false);
    catalog.until("updated", |held| held.services.contains_key("web") && held.checks.contains_key("disk")).await;
}

#[tokio::test]
async fn registrations_survive_a_restart() {
    let disk = disk();
    let agent = start(&disk, &Memory::default(), Vec::new(), Vec::new());
    let web = r#"{"Name":"web","Tags":["a"],"Checks":[{"CheckID":"w1","TTL":"1h"},{"CheckID":"w2","TTL":"1h"}]}"#;
    agent.register_service(service(web), false).await.unwrap();
    agent.register_check(check(r#"{"Name":"disk","TTL":"1h","Status":"passing"}"#)).await.unwrap();
    agent.register_check(check(r#"{"Name":"gone","TTL":"1h"}"#)).await.unwrap();
    agent.register_service(service(r#"{"Name":"leaves"}"#), false).await.unwrap();
    agent.update_ttl("w1", Warning, "hm".into()).await.unwrap();
    agent.deregister_check("w2").await.unwrap();
    agent.deregister_check("gone").await.unwrap();
    agent.deregister_service("leaves").await.unwrap();
    agent.service_maintenance("web", Some("why")).await.unwrap();
    agent.node_maintenance(Some("all of it")).await.unwrap();
    drop(agent);

    let agent = start(&disk, &Memory::default(), Vec::new(), Vec::new());
    assert_eq!(agent.look(|machine| machine.services().keys().map(ToString::to_string).collect::<Vec<_>>()), ["web"]);
    assert_eq!(agent.look(|machine| machine.services()["web"].service.tags.to_vec()), ["a"]);
    let checks = agent.look(|machine| machine.checks().keys().map(ToString::to_string).collect::<Vec<_>>());
    assert_eq!(checks, ["_node_maintenance", "_service_maintenance:web", "disk", "w1"]);
    assert_eq!(state_of(&agent, "w1"), Some((Warning, "hm".into())));
    assert_eq!(state_of(&agent, "disk"), Some((Critical, String::new())), "whatever its initial status was");
    let notes = |id: &str| agent.look(|machine| machine.checks()[id].definition.notes.clone());
    assert_eq!((notes("_service_maintenance:web"), notes("_node_maintenance")), ("why".into(), "all of it".into()));
    agent.service_maintenance("web", None).await.unwrap();
    agent.node_maintenance(None).await.unwrap();
    drop(agent);

    let agent = start(&disk, &Memory::default(), Vec::new(), Vec::new());
    let checks = agent.look(|machine| machine.checks().keys().map(ToString::to_string).collect::<Vec<_>>());
    assert_eq!(checks, ["disk", "w1"]);
}

#[tokio::test]
async fn files_win_over_what_was_registered_and_damaged_ones_are_kept() {
    let disk = disk();
    let agent = start(&disk, &Memory::default(), Vec::new(), Vec::new());
    agent.register_service(service(r#"{"Name":"web","Port":1,"Check":{"TTL":"1h"}}"#), false).await.unwrap();
    drop(agent);
    let damaged = Path::new("/data/agent/check-damaged.json");
    disk.open(damaged, OpenMode::Replace).unwrap().write_at(b"nonsense", 0).unwrap();
    let unfinished = Path::new("/data/agent/check-half.json.new");
    disk.open(unfinished, OpenMode::Replace).unwrap();

    let by_file = ServiceDefinition::try_from(service(r#"{"Name":"web","Port":2}"#)).unwrap();
    let agent = start(&disk, &Memory::default(), vec![by_file], Vec::new());
    assert_eq!(agent.look(|machine| machine.services()["web"].service.port), 2);
    let kept = Path::new("/data/agent/check-damaged.json.damaged");
    assert!(disk.open(kept, OpenMode::Read).is_ok() && disk.open(unfinished, OpenMode::Read).is_err());
}

#[tokio::test]
async fn registrations_replaced_by_a_file_do_not_return_without_it() {
    let disk = disk();
    let web = r#"{"Name":"web","Port":1,"Checks":[{"TTL":"1h"},{"TTL":"2h"}]}"#;
    let agent = start(&disk, &Memory::default(), Vec::new(), Vec::new());
    agent.register_service(service(web), false).await.unwrap();
    // Without an ID, so that the name becomes the ID.
    agent.register_check(check(r#"{"Name":"disk","TTL":"1h"}"#)).await.unwrap();
    agent.service_maintenance("web", Some("why")).await.unwrap();
    drop(agent);

    let by_file = ServiceDefinition::try_from(service(r#"{"Name":"web","Port":2}"#)).unwrap();
    let check_by_file = runnable(r#"{"ID":"disk","Name":"of the file","TTL":"5h"}"#);
    let agent = start(&disk, &Memory::default(), vec![by_file], vec![check_by_file]);
    assert_eq!(agent.look(|machine| machine.checks()["disk"].definition.name.clone()), "of the file");
    agent.settle().await;
    drop(agent);

    for _ in 0..2 {
        let agent = start(&disk, &Memory::default(), Vec::new(), Vec::new());
        assert_eq!(agent.look(|machine| (machine.services().len(), machine.checks().len())), (0, 0));
        agent.settle().await;
        drop(agent);
        assert_eq!(disk.list(Path::new("/data/agent")).unwrap(), Vec::<String>::new());
    }
}

#[tokio::test]
async fn a_file_that_can_not_be_written_does_not_delay_others() {
    let disk = Arc::new(FaultyDisk::new(4096));
    let agent = start(&disk, &Memory::default(), Vec::new(), Vec::new());
    let large = serde_json::json!({"Name": "large", "Tags": ["x".repeat(8000)]}).to_string();
    let (before, failed, after) = tokio::join!(
        agent.register_service(service(r#"{"Name":"before"}"#), false),
        agent.register_service(service(&large), false),
        agent.register_service(service(r#"{"Name":"after"}"#), false),
    );
    assert_eq!((before, after), (Ok(()), Ok(())));
    assert!(matches!(failed, Err(AgentError::NotKept(_))), "{failed:?}");
    // The agent retries it.
    disk.set_capacity(1 << 20);
    let all_there = async {
        while disk.list(Path::new("/data/agent")).unwrap().len() < 3 {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, all_there).await.expect("it is written when there is room");
    drop(agent);
    let agent = start(&disk, &Memory::default(), Vec::new(), Vec::new());
    assert_eq!(agent.look(|machine| machine.services().len()), 3);
}

#[tokio::test]
async fn a_full_disk_is_reported() {
    let disk = Arc::new(FaultyDisk::new(64));
    let agent = start(&disk, &Memory::default(), Vec::new(), Vec::new());
    let refused = agent
        .register_service(service(r#"{"Name":"web","Meta":{"k":"a value that is too long for it"}}"#), false)
        .await;
    assert!(refused.unwrap_err().to_string().starts_with("it is in effect but could not be written to disk"));
}

#[tokio::test]
async fn a_registration_has_a_bounded_number_of_checks() {
    let agent = start(&disk(), &Memory::default(), Vec::new(), Vec::new());
    let many = |count: usize| {
        let checks: Vec<_> = (0..count).map(|_| serde_json::json!({"TTL": "1h"})).collect();
        service(&serde_json::json!({"Name": "web", "Checks": checks}).to_string())
    };
    let refused = agent.register_service(many(1_025), false).await;
    let text = "1025 checks in one registration are more than 1024, which is the limit";
    assert_eq!(refused.map_err(|error| error.to_string()), Err(text.to_owned()));
    assert_eq!(agent.register_service(many(1_024), false).await, Ok(()));
}

#[tokio::test]
async fn results_of_checks_reach_the_catalog() {
    let catalog = Memory::default();
    let agent = start(&disk(), &catalog, Vec::new(), Vec::new());
    let json = r#"{"Name":"s","Args":["sh","-c","echo ran; exit 1"],"Interval":"20ms"}"#;
    agent.register_check(check(json)).await.unwrap();
    catalog.until("run", |held| held.checks.get("s").is_some_and(|check| check.output == "ran\n")).await;
    assert_eq!(state_of(&agent, "s"), Some((Warning, "ran\n".into())));
}

#[tokio::test]
async fn a_run_ends_with_its_check() {
    let catalog = Memory::default();
    let agent = start(&disk(), &catalog, Vec::new(), Vec::new());
    let directory = std::env::temp_dir().join(format!("quorate-agent-ends-{}", std::process::id()));
    std::fs::create_dir_all(&directory).unwrap();
    let file = directory.join("pid");
    let script = format!("echo $$ >{}; exec sleep 600", file.display());
    let json = serde_json::json!({"Name": "s", "Args": ["sh", "-c", script], "Interval": "20ms", "Timeout": "10m"});
    agent.register_check(check(&json.to_string())).await.unwrap();
    let pid = tokio::time::timeout(TIMEOUT, async {
        loop {
            match std::fs::read_to_string(&file).ok().and_then(|text| text.trim().parse::<u32>().ok()) {
                Some(pid) => return pid,
                None => tokio::time::sleep(Duration::from_millis(5)).await,
            }
        }
    });
    let pid = pid.await.expect("the script starts");
    agent.deregister_check("s").await.unwrap();
    let gone = async {
        while std::fs::read(format!("/proc/{pid}/cmdline")).is_ok_and(|line| !line.is_empty()) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, gone).await.expect("the script is killed");
    std::fs::remove_dir_all(directory).unwrap();
}

//! The commands other than `agent`. Their output and exit codes are those of Consul 1.13.9; error messages are similar.

mod acl;
mod agent_control;
mod autopilot;
mod catalog;
mod cluster;
mod completion;
mod config;
mod connect;
mod connect_ca;
mod datacenters;
mod debug;
mod demo;
mod doctor;
mod envoy;
mod event;
mod exec;
mod explain;
mod failover;
mod grid;
mod hand_back;
mod hidden;
mod history;
mod import;
mod intention;
mod key_transactions;
mod keygen;
mod keyring;
mod kv;
mod kv_delete;
mod kv_transfer;
mod lock;
mod login;
mod man;
mod members;
#[cfg(feature = "consul")]
mod migrate;
mod operator;
mod output;
mod progress;
mod proxy;
mod redirect;
mod rtt;
mod services;
mod session;
mod snapshot;
mod snapshot_agent;
mod snapshot_decode;
mod snapshot_inspect;
mod snapshot_restore;
mod systemd;
mod tls;
mod upgrade;
mod usage;
mod validate;
mod version;
mod watch;

pub use self::cluster::{Place, while_open};
pub use self::connect::MANAGEMENT_TOKEN_FILE;
pub(crate) use self::demo::end_with_demo;
pub(crate) use self::output::{Failure, print_block};
use crate::agent::Agent;
use crate::flags::{
    CatalogCommand, Command, ConnectCommand, KvCommand, OperatorCommand, RaftCommand, ServicesCommand, SnapshotCommand,
    TlsCaCommand, TlsCertCommand, TlsCommand, UsageCommand,
};

/// Runs a command other than `agent`.
pub(crate) async fn run(command: Command, agent: &dyn Agent) -> Result<(), Failure> {
    match command {
        Command::Kv(KvCommand::Get(flags)) => kv::get(flags).await,
        Command::Kv(KvCommand::Put(flags)) => kv::put(flags).await,
        Command::Kv(KvCommand::Delete(flags)) => kv_delete::delete(flags).await,
        Command::Kv(KvCommand::Export(flags)) => kv_transfer::export(flags).await,
        Command::Kv(KvCommand::Import(flags)) => kv_transfer::import(flags).await,
        Command::Kv(KvCommand::History(flags)) => history::of_key(flags).await,
        Command::Kv(KvCommand::Revert(flags)) => history::revert_keys(flags).await,
        Command::Kv(KvCommand::Undo(flags)) => history::undo_keys(flags).await,
        Command::Snapshot(SnapshotCommand::Save(flags)) => snapshot::save(flags).await,
        Command::Snapshot(SnapshotCommand::Restore(flags)) => snapshot_restore::restore(flags).await,
        Command::Snapshot(SnapshotCommand::Rollback(flags)) => snapshot_restore::roll_back(flags).await,
        Command::Snapshot(SnapshotCommand::Agent(flags)) => Box::pin(snapshot_agent::run(*flags, agent)).await,
        Command::Snapshot(SnapshotCommand::Inspect(flags)) => snapshot_inspect::inspect(&flags),
        Command::Snapshot(SnapshotCommand::Decode(flags)) => snapshot_decode::decode(flags),
        Command::Operator(OperatorCommand::Raft(RaftCommand::ListPeers(flags))) => operator::list_peers(&flags).await,
        Command::Operator(OperatorCommand::Autopilot(command)) => autopilot::run(command).await,
        Command::Operator(OperatorCommand::Datacenters(command)) => datacenters::run(command).await,
        Command::Operator(OperatorCommand::HandBack(flags)) => hand_back::hand_back(&flags, agent),
        Command::Operator(OperatorCommand::History(command)) => history::operate(command).await,
        Command::Operator(OperatorCommand::Raft(RaftCommand::Recover(flags))) => operator::recover(&flags, agent),
        Command::Operator(OperatorCommand::Raft(RaftCommand::RemovePeer(flags))) => operator::remove_peer(flags).await,
        Command::Operator(OperatorCommand::Raft(RaftCommand::TransferLeader(flags))) => {
            operator::transfer_leader(flags).await
        }
        Command::Operator(OperatorCommand::Upgrade(command)) => upgrade::run(command).await,
        Command::Operator(OperatorCommand::Usage(UsageCommand::Instances(flags))) => usage::instances(&flags).await,
        Command::Acl(command) => acl::run(*command).await,
        Command::Catalog(CatalogCommand::Datacenters(flags)) => catalog::datacenters(flags).await,
        Command::Catalog(CatalogCommand::Nodes(flags)) => catalog::nodes(flags).await,
        Command::Catalog(CatalogCommand::Services(flags)) => catalog::services(flags).await,
        Command::Cluster(command) => Box::pin(cluster::run(command, agent)).await,
        Command::Completion(flags) => completion::completion(&flags),
        Command::Config(command) => config::run(command).await,
        Command::Connect(ConnectCommand::Ca(command)) => connect_ca::run(*command).await,
        Command::Connect(ConnectCommand::Envoy(flags)) => Box::pin(envoy::run(&flags)).await,
        Command::Connect(ConnectCommand::Proxy(flags)) => Box::pin(proxy::run(*flags, agent)).await,
        Command::Connect(ConnectCommand::RedirectTraffic(flags)) => Box::pin(redirect::run(&flags)).await,
        Command::Debug(flags) => debug::debug(flags).await,
        Command::Demo(flags) => demo::demo(flags).await,
        Command::Doctor(flags) => doctor::doctor(flags).await,
        Command::Event(flags) => event::event(flags).await,
        Command::Exec(flags) => exec::exec(flags).await,
        Command::Explain(command) => explain::run(command).await,
        Command::Failover(flags) => failover::run(&flags).await.map_err(Failure::multiline),
        Command::ForceLeave(flags) => agent_control::force_leave(flags).await,
        Command::Grid(command) => grid::run(command).await.map_err(Failure::multiline),
        Command::Import(flags) => import::import(flags).await,
        Command::Info(flags) => members::info(flags).await,
        Command::Intention(command) => intention::run(command).await,
        Command::Join(flags) => agent_control::join(flags).await,
        Command::Keygen => keygen::keygen(),
        Command::Keyring(flags) => keyring::keyring(flags).await,
        Command::Leave(flags) => agent_control::leave(flags).await,
        Command::Lock(flags) => lock::lock(flags).await,
        Command::Login(flags) => login::login(flags).await,
        Command::Logout(flags) => login::logout(flags).await,
        Command::Maint(flags) => agent_control::maint(flags).await,
        Command::Man(flags) => man::man(&flags, agent.build()),
        Command::Members(flags) => members::members(flags).await,
        #[cfg(feature = "consul")]
        Command::Migrate(command) => Box::pin(migrate::run(command, agent)).await,
        Command::Monitor(flags) => agent_control::monitor(flags).await,
        Command::Reload(flags) => agent_control::reload(flags).await,
        Command::Rtt(flags) => rtt::rtt(flags).await,
        Command::Services(ServicesCommand::Register(flags)) => services::register(flags).await,
        Command::Services(ServicesCommand::Deregister(flags)) => services::deregister(flags).await,
        Command::Timeline(flags) => history::timeline(flags).await,
        Command::Tls(TlsCommand::Ca(TlsCaCommand::Create(flags))) => tls::create_ca(flags),
        Command::Tls(TlsCommand::Ca(TlsCaCommand::Roots(flags))) => tls::print_roots(&flags).await,
        Command::Tls(TlsCommand::Ca(TlsCaCommand::Rotate(flags))) => tls::rotate(&flags).await,
        Command::Tls(TlsCommand::Cert(TlsCertCommand::Create(flags))) => tls::create_certificate(flags),
        Command::Validate(flags) => validate::validate(flags, agent),
        Command::Watch(flags) => watch::watch(flags).await,
        Command::Version(flags) => version::version(&flags, agent.build()),
        Command::Agent(_) => Err(Failure::new("an agent is started elsewhere")),
    }
}

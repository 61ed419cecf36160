//! A deployment on one machine: this process is the support node and a host, and starts itself again for each other
//! host.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use quorate_actor::System;
use quorate_actor::cluster::membership::Settings;
use quorate_actor::cluster::providers::{Support, SupportNode};
use quorate_actor::remote::Remote;
use quorate_grid::StaticSystem;
use quorate_grid::hosts::Host;
use tokio::sync::oneshot;

pub(crate) type Outcome<T = ()> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// This process, as the host `parent`.
pub(crate) struct Parent {
    pub(crate) host: Host,
    pub(crate) node: String,
    support: (Remote, Support),
}

/// A host in a child process. Dropping it kills the process.
pub(crate) struct Process {
    pub(crate) node: String,
    child: Child,
}

impl Parent {
    /// Starts the parent. In a child, it runs that host instead, and returns `None` when it has left.
    pub(crate) async fn start(system: &StaticSystem) -> Outcome<Option<Self>> {
        match &Vec::from_iter(std::env::args().skip(1))[..] {
            [] => Self::new(system).await.map(Some),
            [name, support] => child(name, system, support).await.map(|()| None),
            _ => Err("this example takes no arguments".into()),
        }
    }

    /// Starts the parent of a program that reads its arguments itself. With two, it must call [`child`].
    pub(crate) async fn new(system: &StaticSystem) -> Outcome<Self> {
        let remote = listen().await?;
        let address = remote.node().to_string();
        let support = SupportNode::new([&address]).serve(&remote)?;
        let (host, node) = join("parent", system, &address).await?;
        Ok(Self { host, node, support: (remote, support) })
    }

    /// Starts a host, and returns when it has joined.
    pub(crate) async fn spawn(&self, name: &str) -> Outcome<Process> {
        let mut command = Command::new(std::env::current_exe()?);
        command.args([name, self.support.0.node().as_ref()]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = Process { node: String::new(), child: command.spawn()? };
        let output = process.child.stdout.take().ok_or("the child has no output")?;
        process.node = on_a_thread(|| BufReader::new(output).lines().next()).await?.ok_or("a host did not start")??;
        Ok(process)
    }

    /// Waits until a subsystem runs on this node.
    pub(crate) async fn until_runs(&self, path: &str, node: &str) {
        while self.host.routers().get(path).is_none_or(|it| it != node) {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }
}

impl Process {
    /// Has the host leave, and waits until its process has ended.
    pub(crate) async fn leave(mut self) -> Outcome {
        let mut input = self.child.stdin.take().ok_or("the child has no input")?;
        writeln!(input, "leave")?;
        let status = on_a_thread(move || self.child.wait()).await??;
        if status.success() { Ok(()) } else { Err(format!("a host could not leave: {status}").into()) }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        drop(self.child.kill().and_then(|()| self.child.wait()));
    }
}

pub(crate) async fn child(name: &str, system: &StaticSystem, support: &str) -> Outcome {
    let (tell, told) = oneshot::channel();
    std::thread::spawn(move || {
        let mut tell = Some(tell);
        std::io::stdin().lines().map_while(Result::ok).for_each(|_| drop(tell.take()));
        // The input ends when the parent does, however it dies.
        std::process::exit(1);
    });
    let (host, node) = join(name, system, support).await?;
    println!("{node}");
    let (Ok(()) | Err(_)) = told.await;
    Ok(host.leave().await?)
}

async fn listen() -> Outcome<Remote> {
    Ok(Remote::builder(&System::new()).listen("127.0.0.1:0").start().await?)
}

async fn join(name: &str, system: &StaticSystem, support: &str) -> Outcome<(Host, String)> {
    // A busy machine must not get a host evicted: there are no snapshots here, so its states would be lost.
    let long = Duration::from_secs(30);
    let settings = Settings { lease: long, suspect_after: long, change_timeout: long, ..Settings::default() };
    let remote = listen().await?;
    let host = Host::builder(name, system).settings(settings).start(&remote, SupportNode::new([support])).await?;
    Ok((host, remote.node().to_string()))
}

async fn on_a_thread<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Outcome<T> {
    let (done, outcome) = oneshot::channel();
    std::thread::spawn(move || drop(done.send(work())));
    Ok(outcome.await?)
}

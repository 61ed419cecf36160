//! Copies a topic or a file to a topic, exactly once, and counts the records of each minute. Kill it whenever you like.
//!
//! ```text
//! cargo run -p quorate-grid --features kafka --example kafka_relay -- BROKERS FROM TO [OPTION]...
//!
//! --file            FROM is a file of lines
//! --follow          waits for more
//! --heartbeat       lets the wall clock close a minute if nothing arrives
//! --skip-lost       goes on if records were deleted unread
//! --allow-repeats   goes on if Kafka has forgotten what was written last
//! --start-at-end    leaves out what the topic has at the first start
//! --no-journal      runs without a host, and keeps no position
//! --shorten         keeps 100 bytes of a record that Kafka rejects, and leaves it out if it has no more
//! --impatient       gives up after two seconds if the brokers refuse it
//! --oauth           logs in with the token in the file `token`, which it reads every few seconds
//! NAME=VALUE        a setting of librdkafka
//! ```
//!
//! Each copy gets a header with its number. The journal, `minutes.csv` and `rejected.log` are in the current directory.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use quorate_actor::System;
use quorate_actor::cluster::providers::Static;
use quorate_actor::persistence::RedbJournal;
use quorate_actor::remote::Remote;
use quorate_grid::actors::Actors;
use quorate_grid::connect::files::{BadLine, FileSink, FileSource};
use quorate_grid::connect::kafka::{Kafka, KafkaSink, KafkaSource, OAuthToken, Record, Rejected};
use quorate_grid::connect::{Pipeline, Source};
use quorate_grid::hosts::{Host, OnDeath};
use quorate_grid::time::{Clock, Stored, Windows};
use quorate_grid::{Builder, Descriptor, Faults, StaticSystem};

type Outcome = Result<(), Box<dyn std::error::Error>>;

const FLAGS: &[&str] = &[
    "--file",
    "--follow",
    "--heartbeat",
    "--skip-lost",
    "--allow-repeats",
    "--start-at-end",
    "--no-journal",
    "--shorten",
    "--impatient",
    "--oauth",
];
const USAGE: &str = "the head of examples/kafka_relay.rs lists the arguments";
const SECOND: Duration = Duration::from_secs(1);

#[tokio::main]
async fn main() -> Outcome {
    tracing_subscriber::fmt().with_writer(std::io::stderr).init();
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let [brokers, from, to, options @ ..] = &arguments[..] else { return Err(USAGE.into()) };
    let (flags, settings): (Vec<_>, Vec<_>) = options.iter().map(String::as_str).partition(|it| FLAGS.contains(it));
    let mut kafka = Kafka::new(brokers);
    for setting in settings {
        let (name, value) = setting.split_once('=').ok_or(USAGE)?;
        kafka = kafka.set(name, value);
    }
    let has = |flag| flags.contains(&flag);
    let kafka = if has("--oauth") { kafka.oauth(token) } else { kafka };

    let sink = KafkaSink::new(&kafka, to, &format!("relay-{to}"), |record| record);
    let sink = if has("--shorten") { sink.on_rejected(shorten) } else { sink };
    let sink = if has("--allow-repeats") { sink.allow_repeats() } else { sink };
    if has("--file") {
        if has("--start-at-end") || has("--heartbeat") || has("--impatient") {
            return Err("--start-at-end, --heartbeat and --impatient are only for topics".into());
        }
        let source = if has("--follow") { FileSource::follow(from) } else { FileSource::new(from) };
        let source = if has("--skip-lost") { source.skip_lost() } else { source };
        return relay(source, |line| line.map(Record::new), sink, &flags).await;
    }
    let source = if has("--follow") { KafkaSource::follow(&kafka, from) } else { KafkaSource::new(&kafka, from) };
    let source = if has("--skip-lost") { source.skip_lost() } else { source };
    let source = if has("--start-at-end") { source.start_at_end() } else { source };
    let source = if has("--impatient") { source.retry_for(2 * SECOND) } else { source };
    relay(source, |message| Ok(message.record), sink, &flags).await
}

fn token() -> Result<OAuthToken, Box<dyn std::error::Error + Send + Sync>> {
    let expires = UNIX_EPOCH + UNIX_EPOCH.elapsed()? + 5 * SECOND;
    Ok(OAuthToken::new(std::fs::read_to_string("token")?.trim(), "relay", expires).extension("program", "relay"))
}

fn shorten(Rejected { record, .. }: Rejected) -> Option<Record> {
    let value = record.value.as_ref().filter(|it| it.len() > 100)?.slice(..100);
    Some(Record { value: Some(value), ..record })
}

fn system<T: Stored>(decode: fn(T) -> Result<Record, BadLine>) -> Result<StaticSystem, Faults> {
    let system = Builder::new("relay");
    let records = system.input("items").crosses().try_map(decode);
    let copies = records.map_with(system.state("copied", 0_u64).portable(), |copied, mut record| {
        *copied += 1;
        record.headers.push(("number".into(), Some(copied.to_string().into())));
        record
    });
    copies.to(system.output("copies").crosses());

    let (minutes, late) = records
        .filter_map(|record| record.timestamp)
        .event_time("clock", Clock::new(|ms| *ms, 5 * SECOND), system.input("progress").crosses())
        .window("open", Windows::tumbling(60 * SECOND), |_| ())
        .count();
    minutes.map(|minute| format!("{},{}", minute.start, minute.value)).to(system.output("minutes").crosses());
    let errors = system.errors().map(|error| format!("{error:?}"));
    late.map(|late| format!("{late:?}")).merge(errors).to(system.output("rejected").crosses());
    system.build()
}

async fn relay<T: Stored>(
    source: impl Source<Item = T>,
    decode: fn(T) -> Result<Record, BadLine>,
    sink: KafkaSink<Record>,
    flags: &[&str],
) -> Outcome {
    let (system, actors) = (system(decode)?, System::new());
    let pipeline = Pipeline::new(source, system.port("/items")?)
        .progress(system.port("/progress")?)
        .sink(system.port("/copies")?, sink)
        .sink(system.port("/minutes")?, FileSink::new("minutes.csv", |line| line))
        .sink(system.port("/rejected")?, FileSink::new("rejected.log", |line| line));
    let pipeline = if flags.contains(&"--heartbeat") { pipeline.heartbeat_after(SECOND) } else { pipeline };
    if flags.contains(&"--no-journal") {
        let (inlet, outlet, _) = Actors::new(&system).start(&actors)?;
        return Ok(pipeline.run(inlet, outlet).await?);
    }

    let remote = Remote::builder(&actors).listen("127.0.0.1:0").start().await?;
    let host = Host::builder("only", &system).journal(Arc::new(RedbJournal::at("relay.redb").await?));
    let host = host.start(&remote, Static::new([remote.node().to_string()])).await?;
    host.apply(Descriptor::new(1, "only", OnDeath::Restore).snapshots(SECOND)).await?;
    let (feeder, deliveries) = host.feeder("relay").await?;
    Ok(pipeline.run_exactly_once(feeder, deliveries).await.map_err(|error| error.to_string())?)
}

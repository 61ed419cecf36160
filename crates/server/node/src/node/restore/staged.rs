//! Turns an archive into a series of proposals. It takes effect with the last one.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use quorate_protocol::archive::{ArchiveError, ArchiveReader, Meta, Next, RECORD_BYTES, RESTORE_BYTES_MAX};
use quorate_protocol::restore::{RestoreOptions, RestorePlan, RestoreRequest, Source};
use quorate_protocol::{Caller, Refusal, RestoreError, calls};
use quorate_state::{AclEntry, Index, Operation, Record, Response, RestoreStep, quote};
use tokio::time::Instant;
use uuid::Uuid;

use crate::node::handle::Handle;
use crate::reads::Templates;

/// A restore takes a step at least this often while its client sends anything. That is well before the leader considers
/// it abandoned.
const STEP_INTERVAL_MAX: Duration = Duration::from_secs(20);

/// How many unusable entries a restore names. The others are only counted.
const NAMED_UNUSABLE_MAX: usize = 20;

/// A restore through the log. If it is dropped before it has finished, what was staged is discarded.
pub(super) struct Staged {
    handle: Handle,
    datacenter: Box<str>,
    caller: Caller,
    /// Who is charged for the step in flight. What is staged has its own limit, because a state may be far larger than
    /// a client's share, and there is only one restore at a time.
    client: Option<IpAddr>,
    id: Uuid,
    reading: Reading,
    /// How much memory the records so far take, in bytes.
    bytes: u64,
    steps: u64,
    started: Instant,
    /// When the last step was taken.
    stepped: Instant,
    /// Whether the state holds any part of it.
    is_begun: bool,
    import: Option<Box<dyn Import>>,
    pub(super) options: RestoreOptions,
}

/// Adapts a restore of the state of other servers.
pub trait Import: Send + Sync {
    /// Changes the records of the next step. `archive_index` is the last index in the archive.
    fn amend(&mut self, records: &mut Vec<Record>, archive_index: Index);

    /// What is proposed for a step.
    fn operation(&self, step: RestoreStep) -> Operation;
}

/// The result of a restore.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Restored {
    /// What the archive says about itself.
    pub meta: Meta,
    /// What has changed, or would; `None` if the servers are of a different kind, or have taken over from those.
    pub plan: Option<RestorePlan>,
    /// How many entries of each kind Quorate skipped because it can't store them yet.
    pub left_out: BTreeMap<&'static str, u64>,
    /// How many entries were restored although they are [`unusable`].
    pub unusable_count: u64,
    /// The first of them, each with its name and the reason.
    pub first_unusable: Vec<String>,
}

impl Restored {
    /// Logs what could not be used.
    pub fn log_losses(&self) {
        for (&what, &count) in &self.left_out {
            tracing::warn!(what, count, "left out of the restored snapshot, since Quorate has no place for it yet");
        }
        if self.unusable_count > 0 {
            let first = self.first_unusable.join("; ");
            tracing::warn!(count = self.unusable_count, first, "restored entries that can't be used");
        }
    }
}

/// If a record has a template that can't be filled in or rules that can't be read: what it is, and the reason. Only a
/// snapshot of Consul can bring such a record. This may take long.
pub fn unusable(record: &Record) -> Option<String> {
    match record {
        Record::Query(query) if query.is_template() => {
            let reason = Templates::default().fill_in(query, &query.name).err()?;
            Some(format!("prepared query {:?} fails when it runs: {reason}", query.name))
        }
        Record::Acl(AclEntry::Policy(policy)) => {
            let reason = quorate_acl::parse(&policy.rules).err()?;
            Some(format!("policy {:?} can't be read, so its tokens are refused everything: {reason}", policy.name))
        }
        _ => None,
    }
}

/// Reads the archive and collects records for the next step.
#[derive(Default)]
struct Reading {
    archive: ArchiveReader,
    /// Whether the beginning was read, so that this is indeed an archive.
    is_archive: bool,
    step: Vec<Record>,
    step_bytes: usize,
    restored: Restored,
}

/// Why reading stopped.
enum StopReason {
    /// The step is large enough.
    Full,
    /// More bytes must arrive first.
    Starved,
    /// The archive is complete and intact.
    End,
}

impl Reading {
    /// Reads what has arrived, up to a step of about this size.
    fn read_on(&mut self, step_bytes: usize) -> Result<StopReason, ArchiveError> {
        while self.step_bytes < step_bytes {
            let records = self.step.len();
            match self.archive.next(&mut self.step)? {
                Next::Meta(meta) => {
                    self.is_archive = true;
                    self.restored.meta = meta;
                }
                Next::Entry { bytes, left_out, .. } => {
                    self.step_bytes += bytes + (self.step.len() - records) * RECORD_BYTES;
                    self.note_unusable(records);
                    if let Some(what) = left_out {
                        *self.restored.left_out.entry(what).or_default() += 1;
                    }
                }
                Next::Assembled(bytes) => self.step_bytes += bytes + RECORD_BYTES,
                Next::Starved => return Ok(StopReason::Starved),
                Next::End => return Ok(StopReason::End),
            }
        }
        Ok(StopReason::Full)
    }

    /// Tries the templates and policies among the step's records, from this one on.
    fn note_unusable(&mut self, first: usize) {
        for failure in self.step[first..].iter().filter_map(unusable) {
            self.restored.unusable_count += 1;
            if self.restored.first_unusable.len() < NAMED_UNUSABLE_MAX {
                self.restored.first_unusable.push(failure);
            }
        }
    }
}

impl Staged {
    pub(super) fn begin(node: &Handle, datacenter: &str, caller: Caller, client: Option<IpAddr>) -> Self {
        let id = node.host().random.uuid();
        Self {
            client,
            handle: node.clone(),
            datacenter: datacenter.into(),
            caller,
            id,
            reading: Reading::default(),
            bytes: 0,
            steps: 0,
            started: Instant::now(),
            stepped: Instant::now(),
            is_begun: false,
            import: None,
            options: RestoreOptions::default(),
        }
    }

    pub(super) fn with_import(mut self, import: Box<dyn Import>) -> Self {
        self.import = Some(import);
        self
    }

    /// Takes the next bytes of the archive.
    pub(super) async fn feed(&mut self, bytes: &[u8]) -> Result<(), RestoreError> {
        self.reading.archive.feed(bytes);
        self.read_on().await?;
        // The restore of a slow client must not look abandoned.
        if self.is_begun && self.stepped.elapsed() >= STEP_INTERVAL_MAX {
            self.take_step().await?;
        }
        Ok(())
    }

    /// Ends the archive, and replaces the state with it.
    pub(super) async fn finish(&mut self) -> Result<Restored, RestoreError> {
        self.reading.archive.end_input();
        self.read_on().await?;
        self.take_step().await?;
        match self.import {
            Some(_) => self.propose(RestoreStep::Commit { id: self.id, steps: self.steps }).await?,
            None => self.reading.restored.plan = Some(self.replace().await?),
        }
        if !self.options.is_dry_run {
            self.is_begun = false;
            self.handle.0.store.metrics.restores.increment();
            self.handle.0.store.metrics.restore_time.record_duration(self.started.elapsed());
        }
        Ok(std::mem::take(&mut self.reading.restored))
    }

    /// Has the leader plan the last step, and take it unless this is a dry run.
    async fn replace(&self) -> Result<RestorePlan, RestoreError> {
        let meta = &self.reading.restored.meta;
        let source = Source::Staged { id: self.id, steps: self.steps, cluster: meta.cluster.parse().ok() };
        let call = calls::restore(RestoreRequest { source, options: self.options });
        let plan = self.handle.call(call.by(self.caller.clone()).to(&self.datacenter)).await?;
        if plan.is_done || self.options.is_dry_run { Ok(plan) } else { Err(RestoreError::Foreign(origin_of(meta))) }
    }

    /// Reads what has arrived, on another thread, because a few bytes may unpack to many.
    async fn read_on(&mut self) -> Result<(), RestoreError> {
        loop {
            let mut reading = std::mem::take(&mut self.reading);
            let step_bytes = self.handle.0.restore_step_bytes;
            let read = move || {
                let stopped = reading.read_on(step_bytes);
                (reading, stopped)
            };
            let stopped;
            (self.reading, stopped) = self.handle.host().offload(read).await.ok_or_else(Refusal::stopping)?;
            let stopped = stopped?;
            if self.reading.is_archive && !self.is_begun {
                self.is_begun = true;
                self.propose(RestoreStep::Begin(self.id)).await?;
            }
            match stopped {
                StopReason::Full => self.take_step().await?,
                StopReason::Starved | StopReason::End => return Ok(()),
            }
        }
    }

    /// Takes a step with the records so far, which may be none.
    async fn take_step(&mut self) -> Result<(), RestoreError> {
        if let Some(import) = &mut self.import {
            import.amend(&mut self.reading.step, self.reading.restored.meta.index);
        }
        let records = std::mem::take(&mut self.reading.step);
        let bytes = std::mem::take(&mut self.reading.step_bytes);
        self.bytes += bytes as u64;
        check_size(self.bytes)?;
        let mut charge = self.handle.workers().account().open(self.client);
        charge.add_share(bytes).map_err(Refusal::from)?;
        let number = self.steps;
        self.steps += 1;
        self.stepped = Instant::now();
        self.propose(RestoreStep::Add { id: self.id, number, records }).await
    }

    async fn propose(&self, step: RestoreStep) -> Result<(), RestoreError> {
        let operation = match &self.import {
            Some(import) => import.operation(step),
            None => Operation::Restore(step),
        };
        propose(&self.handle, &self.datacenter, self.caller.clone(), operation).await
    }
}

impl Drop for Staged {
    fn drop(&mut self) {
        if !self.is_begun {
            return;
        }
        let handle = self.handle.clone();
        let datacenter = self.datacenter.clone();
        let caller = self.caller.clone();
        let id = self.id;
        self.handle.host().spawn(async move {
            if let Err(error) =
                propose(&handle, &datacenter, caller, Operation::Restore(RestoreStep::Abandon(id))).await
            {
                tracing::warn!(restore = %id, %error, "could not clean up a failed restore; the leader will do it");
            }
        });
    }
}

fn origin_of(Meta { cluster, datacenter, .. }: &Meta) -> String {
    match (cluster.parse::<Uuid>(), &**datacenter) {
        (Err(_), _) => "the snapshot doesn't say which cluster it is from".to_owned(),
        (Ok(id), "") => format!("the snapshot is from a different cluster, {id}"),
        (Ok(id), _) => format!("the snapshot is from a different cluster, {id} in datacenter {}", quote(datacenter)),
    }
}

fn check_size(bytes: u64) -> Result<(), RestoreError> {
    if bytes > RESTORE_BYTES_MAX { Err(RestoreError::TooLarge { limit: RESTORE_BYTES_MAX }) } else { Ok(()) }
}

async fn propose(node: &Handle, datacenter: &str, caller: Caller, operation: Operation) -> Result<(), RestoreError> {
    match node.call(calls::commit(operation).by(caller).to(datacenter)).await? {
        Response::Refused(refusal) => Err(RestoreError::Refused(refusal.to_string())),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorate_archive::{ArchiveWriter, Contents};
    use quorate_state::{KeyEntry, PreparedQuery, Stamp, State};

    use super::*;

    const STEP_BYTES: usize = 512 << 10;

    #[test]
    fn a_step_is_limited_by_the_memory_that_its_records_take() {
        let entry = KeyEntry { value: [].into(), flags: 0, session: None, lock_index: 0, stamp: Stamp::default() };
        let entry = Arc::new(entry);
        let records: Vec<_> = (0..5_000).map(|n| Record::Key((&*n.to_string()).into(), entry.clone())).collect();
        let mut contents = Contents::new("dc1", 1);
        contents.count(&records, &State::new());
        assert!(contents.size() < STEP_BYTES as u64);
        let mut archive = ArchiveWriter::begin(contents, 1, 0).expect("memory takes it");
        archive.write(&records, &State::new()).expect("memory takes it");
        let mut reading = Reading::default();
        reading.archive.feed(&[archive.take(), archive.finish().expect("memory takes it")].concat());
        assert!(matches!(reading.read_on(STEP_BYTES), Ok(StopReason::Full)));
        assert!(reading.step.len() * RECORD_BYTES <= STEP_BYTES, "{} records", reading.step.len());
    }

    #[test]
    fn unusable_entries_are_counted_and_the_first_are_named() {
        let template = |number: u128, service: &str| {
            let mut query =
                PreparedQuery { id: Uuid::from_u128(number), name: format!("q{number}"), ..Default::default() };
            query.template.kind = "name_prefix_match".into();
            query.selector.service = service.into();
            Record::Query(query.into())
        };
        let mut records = vec![template(1, "${name.suffix}")];
        let rules = r#"key "" { policy = "write" sentinel { code = "" } }"#.into();
        let policy = quorate_state::Policy { id: Uuid::from_u128(9), name: "p".into(), rules, ..Default::default() };
        records.push(Record::Acl(AclEntry::Policy(policy.into())));
        records.extend((3..32).map(|number| template(number, "${1 + 1}")));
        let mut contents = Contents::new("dc1", 1);
        contents.count(&records, &State::new());
        let mut archive = ArchiveWriter::begin(contents, 1, 0).expect("memory takes it");
        archive.write(&records, &State::new()).expect("memory takes it");
        let mut reading = Reading::default();
        reading.archive.feed(&[archive.take(), archive.finish().expect("memory takes it")].concat());
        reading.read_on(STEP_BYTES).expect("the archive is intact");
        let Restored { unusable_count, first_unusable, .. } = reading.restored;
        assert_eq!((unusable_count, first_unusable.len()), (30, NAMED_UNUSABLE_MAX));
        assert!(first_unusable[0].starts_with(r#"policy "p" can't be read"#), "{first_unusable:?}");
        assert!(first_unusable[1].contains(r#""q3" fails when it runs: Bad format"#), "{first_unusable:?}");
    }

    #[test]
    fn an_archive_has_a_largest_size() {
        assert_eq!(check_size(RESTORE_BYTES_MAX), Ok(()));
        let refused = check_size(RESTORE_BYTES_MAX + 1).expect_err("one byte more");
        assert_eq!(
            refused.to_string(),
            "the snapshot takes more than 4294967296 bytes of memory, which is the limit for a restore"
        );
    }
}

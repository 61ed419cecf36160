//! The settings of semi-synchronous replication. In MySQL their names depend on which plugins are loaded.

use quorate_topology::WaitRules;

use super::{Actor, Outcome};
use crate::dialect::VARIABLES;
use crate::review;

impl Actor<'_> {
    /// Switches one side, which has one of these two names.
    pub(super) async fn set_semi_sync(&mut self, words: [&str; 2], is_on: bool) -> Outcome {
        let variables = self.connection.query(VARIABLES).await?;
        let names = words.map(|word| format!("rpl_semi_sync_{word}_enabled"));
        match names.iter().find(|name| variables.iter().any(|variable| variable.at(0) == *name)) {
            Some(name) => self.connection.run(&format!("SET GLOBAL {name} = {}", u8::from(is_on))).await,
            None if is_on => Err(format!("the plugin for a semi-synchronous {} is not loaded", words[0]).into()),
            None => Ok(()),
        }
    }

    pub(super) async fn set_wait_rules(&mut self, rules: WaitRules) -> Outcome {
        let variables = self.connection.query(VARIABLES).await?;
        let waits_alone = if rules.lapses_without_replicas { "OFF" } else { "ON" };
        let point = if rules.is_after_commit { "AFTER_COMMIT" } else { "AFTER_SYNC" };
        for (source, replica) in [("source", "replica"), ("master", "slave")] {
            let wanted = [
                Some((format!("{source}_timeout"), rules.timeout_ms.to_string())),
                Some((format!("{source}_wait_point"), point.to_owned())),
                Some((format!("{source}_wait_no_{replica}"), waits_alone.to_owned())),
                rules.count.map(|count| (format!("{source}_wait_for_{replica}_count"), count.to_string())),
            ];
            for (name, value) in wanted.into_iter().flatten() {
                let name = format!("rpl_semi_sync_{name}");
                if variables.iter().any(|it| it.at(0) == name && it.at(1) != value) {
                    self.connection.run(&format!("SET GLOBAL {name} = {value}")).await?;
                }
            }
        }
        Ok(())
    }

    /// The switch comes last, so that no commit waits under the old rules.
    pub(super) async fn require_semi_sync(&mut self) -> Outcome {
        if review::has_slow_thread_pool(self.connection.query(review::VARIABLES).await?.transposed().first()) {
            self.connection.run(review::QUICKEN_THREAD_POOL).await?;
        }
        self.set_wait_rules(WaitRules::REQUIRED).await?;
        self.set_semi_sync(["source", "master"], true).await
    }
}

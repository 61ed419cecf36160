//! How database servers are reached, and what they are asked.

use std::time::Duration;

use quorate_base::duration::GoDuration;
use quorate_base::text_file;
use quorate_mysql::{
    Account, ClientCertificate, LabelSources, Naming, OtherAccounts, ReplicaSearch, Settings, Tls, TlsMode,
};
use regex::Regex;
use serde_json::Value;

use super::super::resolver::hours;
use super::Block;

const ACCOUNTS: &str = "database.accounts";
const TLS_MODES: &[(&str, TlsMode)] = &[
    ("off", TlsMode::Off),
    ("preferred", TlsMode::Preferred),
    ("required", TlsMode::Required),
    ("verified", TlsMode::Verified),
];
const NAMINGS: &[(&str, Naming)] =
    &[("none", Naming::None), ("report_host", Naming::ReportHost), ("hostname", Naming::Hostname)];
const SEARCHES: &[(&str, ReplicaSearch)] =
    &[("reported", ReplicaSearch::Reported), ("process_list", ReplicaSearch::ProcessList)];

impl Block<'_, '_> {
    pub(super) fn database(self, probe_timeout_ms: u64) -> Settings {
        let default = Settings::default();
        let action_ms = default.action_timeout.as_millis() as u64;
        let action_ms = self.milliseconds("database.action_timeout", action_ms, GoDuration::SECOND..=hours(1));
        const HEARTBEAT: &str = "database.heartbeat_table";
        let account = self.own_account();
        let replication_account = self.account("database.replication_user", "database.replication_password");
        let others =
            self.blocks(ACCOUNTS).filter_map(|it| self.other_accounts(it, &account, replication_account.as_ref()));
        Settings {
            other_accounts: others.collect(),
            account,
            replication_account,
            tls: self.database_tls(),
            probe_timeout: Duration::from_millis(probe_timeout_ms),
            action_timeout: Duration::from_millis(action_ms),
            naming: self.choice("database.naming", NAMINGS).unwrap_or(default.naming),
            replica_search: self.choice("database.replica_search", SEARCHES).unwrap_or(default.replica_search),
            labels: self.labels(),
            heartbeat_table: if self.has(HEARTBEAT) {
                self.text(HEARTBEAT).map(str::to_owned)
            } else {
                default.heartbeat_table
            },
        }
    }

    /// The account for probes and actions. What is given directly wins over the file.
    fn own_account(self) -> Account {
        const FILE: &str = "database.credentials_file";
        const PASSWORD: &str = "database.password";
        // Comments may be in any encoding, so only the options that are used must be readable.
        let file = self.file(FILE).as_deref().map(text_file::decode_foreign);
        let in_file = |name| {
            let value = client_option(file.as_deref()?, name)?;
            if value.contains(char::REPLACEMENT_CHARACTER) {
                self.report(FILE, format_args!("the {name} in it is not UTF-8; save the file as UTF-8"));
            }
            Some(value)
        };
        let user = self.text("database.user").or_else(|| in_file("user"));
        if user.is_none() && self.0.is_clean() {
            self.report("database.user", "it is missing: the account with which database servers are watched");
        }
        let password = self.text(PASSWORD).map(|text| self.secret(PASSWORD, text));
        let password = password.or_else(|| Some(self.secret(FILE, in_file("password")?)));
        Account { user: user.unwrap_or_default().to_owned(), password: password.unwrap_or_default() }
    }

    fn account(self, user_key: &str, password_key: &str) -> Option<Account> {
        let user = self.text(user_key);
        let password = self.text(password_key);
        if user.is_none() && password.is_some() {
            self.report(password_key, format_args!("it needs {user_key}"));
        }
        Some(Account { user: user?.to_owned(), password: self.secret(password_key, password.unwrap_or_default()) })
    }

    /// What a block leaves out is as for all other servers.
    fn other_accounts(self, block: &Value, own: &Account, replication: Option<&Account>) -> Option<OtherAccounts> {
        let text = |field: &str| block[field].as_str().filter(|text| !text.is_empty());
        let account = |user, password, usual: Option<&Account>| {
            let user = text(user).or(usual.map(|it| &*it.user))?.to_owned();
            let password = text(password).map(|it| self.secret(ACCOUNTS, it)).or(usual.map(|it| it.password.clone()));
            Some(Account { user, password: password.unwrap_or_default() })
        };
        let Some(pattern) = text("pattern") else {
            self.report(ACCOUNTS, "each needs a pattern for the host:port of its servers");
            return None;
        };
        let replication_account = account("replication_user", "replication_password", replication);
        if replication_account.is_none() && text("replication_password").is_some() {
            self.report(ACCOUNTS, format_args!("{pattern:?}: its replication_password needs a replication_user"));
        }
        let pattern = self.parsed(ACCOUNTS, pattern, Regex::new)?;
        Some(OtherAccounts { pattern, account: account("user", "password", Some(own))?, replication_account })
    }

    fn database_tls(self) -> Tls {
        const AUTHORITIES: &str = "database.ca_file";
        const CHAIN: &str = "database.cert_file";
        const KEY: &str = "database.key_file";
        let mode = self.choice("database.tls", TLS_MODES).unwrap_or_default();
        self.require(AUTHORITIES, "database.tls");
        if self.text(AUTHORITIES).is_some() && mode != TlsMode::Verified {
            self.warn(AUTHORITIES, "certificates are checked only with database.tls = \"verified\"");
        }
        match (self.text(CHAIN), self.text(KEY)) {
            (Some(_), None) => self.report(CHAIN, "it needs its key: key_file"),
            (None, Some(_)) => self.report(KEY, "it needs its certificate: cert_file"),
            _ => {}
        }
        let client = self.file(CHAIN).zip(self.file(KEY));
        Tls {
            mode,
            authorities_pem: self.file(AUTHORITIES),
            client: client.map(|(chain_pem, key_pem)| ClientCertificate { chain_pem, key_pem }),
        }
    }

    fn labels(self) -> LabelSources {
        let query = |name| self.text(&format!("labels.{name}_query")).map(str::to_owned);
        let pattern = |name| {
            let key = format!("labels.{name}_pattern");
            let pattern = self.parsed(&key, self.text(&key)?, Regex::new)?;
            if pattern.captures_len() < 2 {
                self.report(&key, "it needs a group in parentheses, which gives the value");
            }
            Some(pattern)
        };
        LabelSources {
            datacenter_query: query("datacenter"),
            datacenter_pattern: pattern("datacenter"),
            region_query: query("region"),
            region_pattern: pattern("region"),
            environment_query: query("environment"),
            environment_pattern: pattern("environment"),
            alias_query: query("alias"),
            cluster_alias_query: query("cluster_alias"),
            cluster_domain_query: query("cluster_domain"),
            promotion_rule_query: query("promotion_rule"),
            semi_sync_priority_query: query("semi_sync_priority"),
            lag_query: query("lag"),
        }
    }
}

/// The last value of an option in the section `[client]` of a file like `my.cnf`.
fn client_option<'a>(file: &'a str, wanted: &str) -> Option<&'a str> {
    let mut is_client = false;
    let mut found = None;
    for line in file.lines().map(str::trim) {
        if line.starts_with('[') {
            is_client = line.to_ascii_lowercase().starts_with("[client]");
        } else if let Some((name, value)) = line.split_once('=')
            && is_client
            && name.trim().eq_ignore_ascii_case(wanted)
        {
            found = Some(unquoted(value.trim()));
        }
    }
    found
}

/// A value without its quotes, or without the comment after it.
fn unquoted(value: &str) -> &str {
    let within = |quote| Some(value.strip_prefix(quote)?.rsplit_once(quote)?.0);
    within('"').or_else(|| within('\'')).unwrap_or_else(|| value.split('#').next().unwrap_or_default().trim_end())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_read_from_the_section_for_clients() {
        let file = "[mysqld]\nuser=mysql\n[Client]\n# user=old\nuser = watcher # ours\npassword=\"a#b=c\"\n[x]\nuser=x";
        assert_eq!([client_option(file, "user"), client_option(file, "password")], [Some("watcher"), Some("a#b=c")]);
        assert_eq!(client_option("user=a", "user"), None);
    }
}

//! Every exit code with its meaning, for the commands, their help and the manual.
//!
//! **Invariant:** a command can fail only with an [`Exit`], and only this table makes one. So none is undocumented.

/// An exit code, and what it means for some commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Exit {
    pub(crate) code: u8,
    pub(crate) meaning: &'static str,
    /// The commands, without the program's name. If there are none, it applies to all.
    commands: &'static [&'static str],
}

macro_rules! exits {
    ($($name:ident = $code:literal $(for $($command:literal),+)? => $meaning:literal;)*) => {
        $(
            #[doc = $meaning]
            pub(crate) const $name: Exit = Exit { code: $code, meaning: $meaning, commands: &[$($($command),+)?] };
        )*
        const ALL: &[Exit] = &[$($name),*];
    };
}

exits! {
    SUCCESS = 0 => "Success.";
    FAILED = 1 => "The command failed. Standard error says why.";
    UNKNOWN_COMMAND = 127 => "There is no such command.";
    PIPE_CLOSED = 141 => "The program that was reading the output has ended.";

    AGENT_STOPPED = 0 for "agent" => "The agent has left the cluster, or was stopped by SIGTERM or SIGINT.";
    AGENT_FAILED = 1 for "agent" => "The agent could not start or go on, or a second signal ended it.";
    AGENT_QUIT = 2 for "agent" => "SIGQUIT ended the agent.";
    DOCTOR_PASSING = 0 for "doctor" => "Nothing was found, or only notes.";
    DOCTOR_UNANSWERED = 1 for "doctor" => "The agent could not be asked, or refused the token.";
    DOCTOR_WARNING = 2 for "doctor" => "There are warnings.";
    DOCTOR_CRITICAL = 3 for "doctor" => "Something is critical.";
    FAILED_SOMEWHERE = 2 for "exec" => "The command failed on a node, or did not end in time.";
    ACCESS_DENIED = 2 for "explain acl" => "The token may not do this.";
    CONNECTION_HINDERED = 2 for "explain connection" => "Something is in the way.";
    SOME_NOT_IN_DNS = 2 for "explain dns" => "Some instances are not in DNS.";
    NONE_IN_DNS = 3 for "explain dns" => "No instance is in DNS.";
    FAILOVER_WARNING = 1 for "failover" => "The command failed, or `check` has a warning.";
    FAILOVER_CRITICAL = 2 for "failover" => "`check` has a critical finding.";
    NOT_IN_EFFECT = 2 for "grid apply" => "The descriptor is written, but not in effect.";
    GRID_STUCK = 2 for "grid status" => "The grid is stuck, or not as its descriptor says.";
    IMPORT_INCOMPLETE = 2 for "import" => "An entry was refused, a different one was kept, or ACLs may have hidden some.";
    CONNECTION_DENIED = 1 for "intention check" => "The connection is denied.";
    INTENTION_UNCHECKED = 2 for "intention check" => "The command failed. Standard error says why.";
    NO_INTENTIONS = 2 for "intention list" => "There are no intentions.";
    PAST_INCOMPLETE = 2 for "kv export", "kv get" => "With -as-of: the history lacks some keys. The others were printed.";
    LOCK_WAS_HELD = 0 for "lock" => "The command has succeeded, or was ended by a signal to this program.";
    LOCK_FAILED = 1 for "lock" => "The lock could not be acquired or released.";
    CHILD_FAILED = 2 for "lock" => "The command failed, or was ended because the lock was lost.";
    NO_MEMBERS = 2 for "members" => "No member matches.";
    MIGRATION_FINDING = 2 for "migrate check", "migrate host", "migrate host-back", "migrate rehearse", "migrate status" =>
        "Something needs attention. The output says what.";
    UNHEALTHY = 2 for "operator autopilot health" => "A server is not healthy.";
}

/// The codes that all commands have.
pub(crate) fn general() -> impl Iterator<Item = Exit> {
    ALL.iter().copied().filter(|exit| exit.commands.is_empty())
}

/// The codes of one command, such as `kv get`, in order. Those that shells define are left out.
pub(crate) fn of(command: &str) -> Vec<Exit> {
    let own = ALL.iter().copied().filter(|exit| exit.commands.contains(&command));
    let mut exits: Vec<Exit> = own.chain([SUCCESS, FAILED]).collect();
    // The sort is stable, so a command's own meaning of a code is the one that stays.
    exits.sort_by_key(|exit| exit.code);
    exits.dedup_by_key(|exit| exit.code);
    exits
}

#[cfg(all(test, feature = "consul"))]
mod tests {
    use super::*;

    #[test]
    fn each_code_is_listed_for_commands_that_exist() {
        let root = crate::flags::tree();
        for exit in ALL {
            for name in exit.commands {
                let command = name.split(' ').try_fold(&root, |command, word| command.find_subcommand(word));
                assert!(command.is_some_and(|command| !command.has_subcommands()), "{name}");
                assert!(of(name).contains(exit), "{name} has two meanings of {}", exit.code);
            }
        }
    }
}

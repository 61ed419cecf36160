//! The tokens that an agent uses on its own behalf, or for requests that carry none.

use std::sync::Arc;

use arc_swap::ArcSwap;
use quorate_protocol::Caller;
use quorate_state::Secret;
use tokio::sync::watch;

/// What an agent uses a token for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum AgentToken {
    /// Requests that carry no token, and anything below that has none of its own.
    Default,
    /// The agent's own node in the catalog, its coordinate, and remote execution.
    Agent,
    /// Lets its holder operate this agent while no server answers. It means nothing anywhere else.
    #[strum(serialize = "agent_recovery")]
    Recovery,
    /// Replication from a different datacenter.
    Replication,
    /// Services and checks from configuration files.
    #[strum(serialize = "config_file_service_registration")]
    Registration,
    /// DNS queries.
    Dns,
}

impl AgentToken {
    pub const ALL: [Self; 6] =
        [Self::Default, Self::Agent, Self::Recovery, Self::Replication, Self::Registration, Self::Dns];

    /// Its word in the configuration and in the API.
    pub fn word(self) -> &'static str {
        self.into()
    }
}

/// An agent's tokens. They can change while it runs, and reading one takes no lock.
#[derive(Default)]
pub struct AgentTokens {
    callers: ArcSwap<[Caller; AgentToken::ALL.len()]>,
    /// The token that a node has got by joining its cluster.
    issued: ArcSwap<Caller>,
    /// The replication token that a datacenter has got by joining its primary.
    issued_for_replication: ArcSwap<Caller>,
    changes: watch::Sender<()>,
}

impl AgentTokens {
    /// The token that was set for a purpose; anonymous if there is none.
    pub fn get(&self, purpose: AgentToken) -> Caller {
        self.callers.load()[purpose as usize].clone()
    }

    /// The token to use for a purpose: its own, the node's if that serves it, or else the default one.
    pub fn for_use(&self, purpose: AgentToken) -> Caller {
        let issued = || match purpose {
            AgentToken::Agent | AgentToken::Dns => Caller::clone(&self.issued.load()),
            _ => Caller::anonymous(),
        };
        self.get(purpose).or_else(issued).or_else(|| self.get(AgentToken::Default))
    }

    /// The tokens that may speak for the agent's node, in the order in which to try them.
    pub fn of_node(&self) -> Vec<Caller> {
        let own = self.for_use(AgentToken::Agent);
        let issued = Caller::clone(&self.issued.load()).or_else(|| own.clone());
        let mut callers = vec![own, issued];
        callers.dedup();
        callers
    }

    /// The token for replication. The default one never stands in for it.
    pub(crate) fn replication(&self) -> Caller {
        self.get(AgentToken::Replication).or_else(|| Caller::clone(&self.issued_for_replication.load()))
    }

    /// Sets the token that the node has got by joining its cluster.
    pub fn set_issued(&self, secret: &str) {
        self.replace(&self.issued, secret);
    }

    /// Sets the replication token that the datacenter has got by joining its primary.
    pub(crate) fn set_issued_for_replication(&self, secret: &Secret) {
        self.replace(&self.issued_for_replication, &secret.exposed);
    }

    fn replace(&self, token: &ArcSwap<Caller>, secret: &str) {
        let caller = Caller::with_token(secret);
        if *token.swap(Arc::new(caller.clone())) != caller {
            self.changes.send_replace(());
        }
    }

    /// Sets a token; an empty secret removes it.
    pub fn set(&self, purpose: AgentToken, secret: &str) {
        let caller = Caller::with_token(secret);
        let before = self.callers.rcu(|callers| {
            let mut callers = (**callers).clone();
            callers[purpose as usize] = caller.clone();
            Arc::new(callers)
        });
        if before[purpose as usize] != caller {
            self.changes.send_replace(());
        }
    }

    /// Signals each change.
    pub fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }
}

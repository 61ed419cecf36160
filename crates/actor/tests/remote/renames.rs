//! Builds of a program in which a protocol's Rust type has different names.

use quorate_actor::AskError;

use crate::remote::*;

#[derive(Debug, Protocol)]
enum Account {
    Deposit(u64),
    Balance(Reply<u64>),
    Close(Reply<()>),
}

#[derive(Debug, Protocol)]
#[protocol(name = "Account")]
enum BankAccount {
    Deposit(u64),
    Balance(Reply<u64>),
}

#[derive(Debug, Protocol)]
enum AccountV2 {
    Balance(Reply<u64>),
}

const REFUSED: AskError = AskError::Undelivered(SendError::Undecodable);

/// Starts a probe on a node, and returns the address by which a different node sends it a different type.
fn probe<Own: Protocol, Sent: Protocol>(node: &Remote, from: &Remote) -> (Probe<Own>, Address<Sent>) {
    node.register::<Own>().unwrap();
    let probe = Probe::new(node.system());
    let address = from.resolve(&node.id_of(&probe.address().pid()));
    (probe, address)
}

#[test]
fn a_renamed_enum_that_keeps_its_wire_name_understands_and_is_understood() {
    with_two_nodes(async |_, a, b| {
        let (mut new, account) = probe::<BankAccount, Account>(&b, &a);
        account.tell(Account::Deposit(5)).await.unwrap();
        assert!(matches!(new.expect().await, BankAccount::Deposit(5)));
        let balance = account.ask(Account::Balance);
        let BankAccount::Balance(reply) = new.expect().await else { panic!("expected a request") };
        reply.send(5);
        assert_eq!(balance.await, Ok(5));
        assert_eq!(account.ask(Account::Close).await, Err(REFUSED));
    });
}

#[test]
fn a_message_of_an_unknown_protocol_is_refused() {
    with_two_nodes(async |_, a, b| {
        let (_old, account) = probe::<Account, AccountV2>(&b, &a);
        assert_eq!(account.ask(AccountV2::Balance).await, Err(REFUSED));
    });
}

//! The little of the client protocol that we need: statements with answers in text, and a copy of the binary logs.
//! The login is in `quorate-mysql-wire`. Pure.
//!
//! Whoever can attach a replica decides which hosts the observers connect to. So nothing that a server sends may panic
//! or take unbounded memory, which the drivers on crates.io don't promise.

mod answer;
mod dump;

pub(crate) use answer::{ANSWER_BYTES_MAX, Reader};
pub(crate) use dump::{BINLOG_DUMP, Dump, dump_request};
use quorate_mysql_wire::{Greeting, Login, LoginError, LoginOptions, ServerError};

use crate::Account;
use crate::failure::Failure;
use crate::rows::shortened;

/// Fails if a packet is an error of the server.
pub(crate) fn check(packet: &[u8]) -> Result<&[u8], Failure> {
    ServerError::of(packet).map_or(Ok(packet), |error| Err(Failure::of_server(error.code, &shortened(&error.message))))
}

fn unreadable() -> Failure {
    LoginError::Malformed.into()
}

pub(crate) fn login_options(Account { user, password }: &Account) -> LoginOptions<'_> {
    LoginOptions { user, password, packet_bytes_max: ANSWER_BYTES_MAX as u32, ..LoginOptions::default() }
}

/// Takes packets for a greeting, for the rest of a login, for an answer and for a dump. Only for the fuzzer.
#[doc(hidden)]
pub fn read_packets(packets: &[&[u8]]) {
    let account = Account { user: "user".to_owned(), password: "password".to_owned() };
    if let Some((first, rest)) = packets.split_first()
        && let Ok(greeting) = Greeting::read(first)
    {
        let mut login = Login::new(&greeting, login_options(&account), [0; 20]);
        login.request();
        rest.iter().for_each(|packet| drop(login.step(packet)));
    }
    let mut reader = Reader::default();
    packets.iter().for_each(|packet| drop(reader.feed(packet)));
    let mut dump = Dump::default();
    packets.iter().for_each(|packet| drop(dump.feed(packet)));
}

//! What format 10 has added: the names of tokens, and the note about an empty primary. The values never change.

use quorate_state::{
    AclEntry, AclOperation, AuthMethod, FederationMember, FederationOperation, FederationRecord, Operation, Record,
    Token,
};

use crate::Reply;

fn entries() -> [(&'static str, AclEntry); 2] {
    let token = Token { name: "deploy".into(), ..Token::default() };
    let method = AuthMethod { token_name_format: "${value.name}".into(), ..AuthMethod::default() };
    [("named-token", AclEntry::Token(token.into())), ("naming-method", AclEntry::AuthMethod(method.into()))]
}

pub(crate) fn operations() -> Vec<(&'static str, Operation)> {
    let note = Operation::Federation(FederationOperation::NoteEmptyPrimary(Some("east".into())).into());
    let created = entries().map(|(name, entry)| (name, Operation::Acl(AclOperation::Create(entry))));
    created.into_iter().chain([("note-empty-primary", note)]).collect()
}

pub(crate) fn records() -> Vec<(&'static str, Record)> {
    let member = FederationMember {
        datacenter: "west".into(),
        incarnation: uuid::Uuid::nil(),
        federation: super::federation::federation(),
        restores: 1,
        revocations_complete_after: 2,
        empty_primary: Some("east".into()),
    };
    let member = ("member-with-empty-primary", Record::Federation(FederationRecord::Member(member).into()));
    entries().into_iter().map(|(name, entry)| (name, Record::Acl(entry))).chain([member]).collect()
}

pub(crate) fn replies() -> Vec<(&'static str, Reply)> {
    entries().map(|(name, entry)| (name, Reply::Acl(Some(entry)))).into()
}

//! Internal queries between the members of a pool. Their names start with `_serf_`.

use std::net::SocketAddr;

use bytes::Bytes;
use quorate_base::msgpack::{put_list, put_map, put_text};

use super::codec::{CONFLICT_ANSWER, KEY, KEY_ANSWER};
use super::tags::Tags;
use crate::keyring::{Key, Keyring};
use crate::wire::fields::{
    self, Fields, Malformed, put_flag_field, put_head, put_host_field, put_name, put_nil, put_number_field,
    put_text_field,
};
use crate::wire::message::{Name, Versions};

/// The kind of an internal query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Question {
    /// A liveness check. The ack is the answer.
    Ping,
    /// Who has the name in the payload? Two members claim it. The answer is a [`NamedMember`].
    Conflict,
    /// Install the key in the payload ([`encode_key`]). The answer to this and the next three is a [`KeyAnswer`].
    InstallKey,
    /// Make the key in the payload the primary one.
    UseKey,
    /// Remove the key in the payload.
    RemoveKey,
    /// Which keys do you have? The payload is an empty key.
    ListKeys,
}

impl Question {
    const NAMES: [(Self, &'static str); 6] = [
        (Self::Ping, "_serf_ping"),
        (Self::Conflict, "_serf_conflict"),
        (Self::InstallKey, "_serf_install-key"),
        (Self::UseKey, "_serf_use-key"),
        (Self::RemoveKey, "_serf_remove-key"),
        (Self::ListKeys, "_serf_list-keys"),
    ];

    /// What all these names start with. Queries with such a name are not for users, even if the rest is unknown.
    pub const PREFIX: &'static str = "_serf_";

    /// The name of the query.
    pub fn name(self) -> &'static str {
        let found = Self::NAMES.iter().find(|(question, _)| *question == self);
        found.map_or(Self::PREFIX, |(_, name)| name)
    }

    /// The question with this name.
    pub fn of(name: &str) -> Option<Self> {
        Self::NAMES.iter().find(|(_, other)| *other == name).map(|(question, _)| *question)
    }
}

/// The payload of a question about a key; `None` if it concerns no key in particular.
pub fn encode_key(key: Option<&Key>) -> Bytes {
    let mut out = Vec::new();
    put_head(&mut out, KEY, 1);
    put_name(&mut out, "Key");
    put_text(&mut out, key.map_or(&[], Key::as_bytes));
    out.into()
}

/// Reads the payload of a question about a key.
pub fn decode_key(payload: &[u8]) -> Result<Option<Key>, Malformed> {
    let fields = Fields::after(KEY, payload)?;
    match fields.bytes("Key")? {
        [] => Ok(None),
        key => Key::new(key).map(Some).map_err(|_| Malformed::Field("Key")),
    }
}

/// What a member answers to a question about keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KeyAnswer {
    /// Whether it did what was asked.
    pub is_done: bool,
    /// The reason for a failure, or a remark.
    pub message: String,
    /// Its keys, if they were asked for.
    pub keys: Vec<Key>,
    /// The primary one. Older releases do not say.
    pub primary: Option<Key>,
}

impl KeyAnswer {
    /// The answer to [`Question::ListKeys`].
    pub fn listing(keyring: &Keyring) -> Self {
        let keys = keyring.keys().to_vec();
        let primary = keyring.primary().cloned();
        Self { is_done: true, message: String::new(), keys, primary }
    }

    /// Returns its bytes.
    pub fn encode(&self) -> Bytes {
        let mut out = Vec::new();
        put_head(&mut out, KEY_ANSWER, 4);
        put_name(&mut out, "Keys");
        if self.keys.is_empty() {
            put_nil(&mut out)
        } else {
            put_list(&mut out, self.keys.len())
        }
        self.keys.iter().for_each(|key| put_text(&mut out, key.to_base64().as_bytes()));
        put_text_field(&mut out, "Message", &self.message);
        put_text_field(&mut out, "PrimaryKey", &self.primary.as_ref().map(Key::to_base64).unwrap_or_default());
        put_flag_field(&mut out, "Result", self.is_done);
        out.into()
    }

    /// Decodes it from bytes.
    pub fn decode(payload: &[u8]) -> Result<Self, Malformed> {
        let mut fields = Fields::after(KEY_ANSWER, payload)?;
        let key = |text| Key::from_base64(text).ok();
        let keys = fields.list("Keys")?.iter().map(|value| fields::text(value).and_then(key)).collect::<Option<_>>();
        let primary = match fields.text("PrimaryKey")? {
            "" => None,
            text => Some(key(text).ok_or(Malformed::Field("PrimaryKey"))?),
        };
        Ok(Self {
            is_done: fields.is_true("Result")?,
            message: fields.text("Message")?.to_owned(),
            keys: keys.ok_or(Malformed::Field("Keys"))?,
            primary,
        })
    }
}

/// A member as another one knows it: the answer to [`Question::Conflict`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedMember {
    pub node: Name,
    /// Where that member is.
    pub address: SocketAddr,
    pub tags: Tags,
    /// Its condition, if something is known about it.
    pub status: Option<Status>,
    pub versions: Versions,
}

/// The condition of a member, in the terms of serf.
#[derive(Clone, Copy, Debug, PartialEq, Eq, derive_more::Display)]
#[repr(u8)]
#[display(rename_all = "lowercase")]
pub enum Status {
    /// It is alive.
    Alive = 1,
    /// It has said that it will leave.
    Leaving = 2,
    /// It has left.
    Left = 3,
    /// It is dead.
    Failed = 4,
}

/// The fields of [`Versions`], in their order.
const VERSIONS: [&str; 6] = ["ProtocolMin", "ProtocolMax", "ProtocolCur", "DelegateMin", "DelegateMax", "DelegateCur"];

impl NamedMember {
    /// The bytes of the answer; `None` if nobody has the name.
    pub fn encode(member: Option<&Self>) -> Bytes {
        let mut out = vec![CONFLICT_ANSWER];
        let Some(member) = member else {
            put_nil(&mut out);
            return out.into();
        };
        let [protocol_min, protocol_max, protocol, delegate_min, delegate_max, delegate] = member.versions;
        put_map(&mut out, 11);
        put_host_field(&mut out, "Addr", member.address.ip());
        put_number_field(&mut out, "DelegateCur", delegate);
        put_number_field(&mut out, "DelegateMax", delegate_max);
        put_number_field(&mut out, "DelegateMin", delegate_min);
        put_text_field(&mut out, "Name", &member.node);
        put_number_field(&mut out, "Port", member.address.port());
        put_number_field(&mut out, "ProtocolCur", protocol);
        put_number_field(&mut out, "ProtocolMax", protocol_max);
        put_number_field(&mut out, "ProtocolMin", protocol_min);
        put_number_field(&mut out, "Status", member.status.map_or(0, |status| status as u8));
        put_name(&mut out, "Tags");
        put_map(&mut out, member.tags.len());
        member.tags.iter().for_each(|(tag, value)| put_text_field(&mut out, tag, value));
        out.into()
    }

    /// Reads the bytes of the answer.
    pub fn decode(payload: &[u8]) -> Result<Option<Self>, Malformed> {
        if let [CONFLICT_ANSWER, fields::NIL, ..] = payload {
            return Ok(None);
        }
        let fields = Fields::after(CONFLICT_ANSWER, payload)?;
        let mut versions = Versions::default();
        for (version, name) in versions.iter_mut().zip(VERSIONS) {
            *version = fields.number(name)?;
        }
        let status = match fields.number("Status")? {
            0_u8 => None,
            1 => Some(Status::Alive),
            2 => Some(Status::Leaving),
            3 => Some(Status::Left),
            4 => Some(Status::Failed),
            _ => return Err(Malformed::Field("Status")),
        };
        let tags = super::tags::of(fields.value("Tags")).ok_or(Malformed::Field("Tags"))?;
        let node = fields.subject("Name")?;
        let address = fields.address("Addr", "Port")?;
        Ok(Some(Self { node, address, tags, status, versions }))
    }
}

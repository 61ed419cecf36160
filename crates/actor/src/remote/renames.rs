//! Lets builds understand each other after the enum of a protocol, or the trait of a grain, was renamed.
//!
//! Unless a protocol declares its name, its messages are called `Type.Variant`. The target has chosen the protocol
//! already, so the variant is enough to identify a message. Names that were declared are never guessed at.

use std::any::type_name;

use super::{Format, Name, Payload, Protocol, Remote};

/// The type and the rest of a name that the macro may have made. Packages of protobuf start with a small letter.
fn split(name: &str) -> Option<(&str, &str)> {
    let (rust_type, rest) = name.split_once('.')?;
    let is_identifier = rust_type.chars().all(|it| it.is_alphanumeric() || it == '_');
    (is_identifier && rust_type.starts_with(char::is_uppercase)).then_some((rust_type, rest))
}

impl Remote {
    /// The payload under its name in `M`, if it is from a build in which that type is called something else.
    #[cold]
    pub(super) fn renamed<M: Protocol>(&self, payload: &Payload) -> Option<Payload> {
        let (_, variant) = split(&payload.type_name)?;
        let own = Name::from(format!("{}.{variant}", type_name::<M>().rsplit("::").next()?));
        // A build has a renamed type under one name only.
        let is_other_protocol = self.tables().registry.knows(&payload.type_name);
        if payload.format == Format::Protobuf || is_other_protocol {
            return None;
        }
        M::message_types().iter().find(|known| known.payload.name == own)?;
        self.warn(format_args!("reading {} as {own}, since its type seems to have been renamed", payload.type_name));
        Some(Payload { type_name: own, ..payload.clone() })
    }
}

/// An answer under the name that its asker expects, if the two differ only in the type.
#[cold]
pub(super) fn renamed_answer(answer: &Payload, expected: &Name) -> Option<Payload> {
    let is_same = split(&answer.type_name)?.1 == split(expected)?.1;
    is_same.then(|| Payload { type_name: expected.clone(), ..answer.clone() })
}

//! Reads `#[protocol(..)]` on a type or a variant.

use syn::{Attribute, LitStr, Result};

/// How a payload is written.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Format {
    MessagePack,
    Json,
    Protobuf,
    ExactProtobuf,
}

impl Format {
    pub(super) fn is_protobuf(self) -> bool {
        matches!(self, Self::Protobuf | Self::ExactProtobuf)
    }
}

/// What the attributes of one item say.
#[derive(Default)]
pub(super) struct Options {
    pub(super) format: Option<Format>,
    pub(super) name: Option<String>,
    pub(super) answer: Option<String>,
    pub(super) is_local: bool,
}

impl Options {
    pub(super) fn read(attributes: &[Attribute]) -> Result<Self> {
        let mut options = Self::default();
        for attribute in attributes.iter().filter(|attribute| attribute.path().is_ident("protocol")) {
            attribute.parse_nested_meta(|meta| {
                let word = meta.path.get_ident().map(ToString::to_string).unwrap_or_default();
                let text = || Ok::<_, syn::Error>(meta.value()?.parse::<LitStr>()?.value());
                let is_repeated = match word.as_str() {
                    "message_pack" => options.format.replace(Format::MessagePack).is_some(),
                    "json" => options.format.replace(Format::Json).is_some(),
                    "protobuf" => options.format.replace(Format::Protobuf).is_some(),
                    "protobuf_exact" => options.format.replace(Format::ExactProtobuf).is_some(),
                    "name" => options.name.replace(text()?).is_some(),
                    "answer" => options.answer.replace(text()?).is_some(),
                    "local" => std::mem::replace(&mut options.is_local, true),
                    _ => {
                        return Err(
                            meta.error("expected message_pack, json, protobuf, protobuf_exact, name, answer or local")
                        );
                    }
                };
                if is_repeated { Err(meta.error("an earlier option already sets this")) } else { Ok(()) }
            })?;
        }
        Ok(options)
    }
}

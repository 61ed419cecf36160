//! The language in which records are described for filters, configuration files, protobuf and the hash of a service.
//!
//! A record is a list of fields. Each field says which of those four have it, and each of them skips the others.

pub mod catalog;

/// The type of a value.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Shape {
    Bool,
    Int,
    Float,
    Text,
    /// In Go's format in a file, and in nanoseconds elsewhere.
    Duration,
    Any,
    List(&'static Shape),
    /// Its keys are texts.
    Map(&'static Shape),
    Record(&'static [Field]),
    /// A record that only protobuf nests. Elsewhere its fields are among those around it, as with a struct that Go embeds.
    Embedded(&'static [Field]),
    /// Stands for [`catalog::SERVICE`] within itself.
    Sidecar,
}

pub const TEXTS: Shape = Shape::List(&Shape::Text);
pub const TEXT_MAP: Shape = Shape::Map(&Shape::Text);
pub const OBJECT: Shape = Shape::Map(&Shape::Any);

/// A field of a record.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Field {
    /// Its name in Go and in JSON.
    pub name: &'static str,
    pub shape: Shape,
    pub is_filtered: bool,
    pub is_hashed: bool,
    /// The Go type of the record that it holds, which counts for the hash. That of a pointer starts with `*`.
    pub go_type: &'static str,
    /// Its number in protobuf.
    pub tag: Option<u64>,
    /// Its key in configuration files, and a second one. Both are in lower case.
    pub key: Option<&'static str>,
    pub alias: Option<&'static str>,
}

/// A field that filters can select, and that counts for the hash.
pub const fn field(name: &'static str, shape: Shape) -> Field {
    Field { name, shape, is_filtered: true, is_hashed: true, go_type: "", tag: None, key: None, alias: None }
}

/// A field that counts for the hash, but that filters can't select.
pub const fn hashed(name: &'static str, shape: Shape) -> Field {
    Field { is_filtered: false, ..field(name, shape) }
}

/// A field that only protobuf has.
pub const fn tagged(tag: u64, name: &'static str, shape: Shape) -> Field {
    Field { is_hashed: false, ..hashed(name, shape) }.tag(tag)
}

/// A field that only configuration files have.
pub const fn key(key: &'static str, shape: Shape) -> Field {
    Field { is_hashed: false, ..hashed(key, shape) }.key(key)
}

impl Field {
    pub const fn go_type(self, go_type: &'static str) -> Self {
        Self { go_type, ..self }
    }

    pub const fn tag(self, tag: u64) -> Self {
        Self { tag: Some(tag), ..self }
    }

    pub const fn key(self, key: &'static str) -> Self {
        Self { key: Some(key), ..self }
    }

    pub const fn alias(self, alias: &'static str) -> Self {
        Self { alias: Some(alias), ..self }
    }
}

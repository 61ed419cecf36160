//! Envoy's messages, from their descriptors. Those are read when the first proxy connects.

use std::io::Read as _;
use std::sync::LazyLock;

use flate2::read::GzDecoder;
use prost::Message as _;
use prost_reflect::{DescriptorPool, DynamicMessage, SerializeOptions};
use serde_json::Value;

use crate::error::InvalidResource;

/// What comes before a message's name in the type of an `Any`.
pub(crate) const TYPE_PREFIX: &str = "type.googleapis.com/";

static POOL: LazyLock<DescriptorPool> = LazyLock::new(|| {
    let mut bytes = Vec::new();
    let packed: &[u8] = include_bytes!("../descriptors/envoy.pb.gz");
    GzDecoder::new(packed).read_to_end(&mut bytes).expect("the embedded descriptors are gzip");
    DescriptorPool::decode(&*bytes).expect("the embedded descriptors are complete")
});

/// Encodes a message that is given in protobuf's JSON. Unknown fields and types are errors.
pub(crate) fn encode(message: &str, json: &Value) -> Result<Vec<u8>, InvalidResource> {
    Ok(read(message, json)?.encode_to_vec())
}

/// A user's message in one spelling: that of Envoy's documentation. It may name its own type.
pub(crate) fn canonical(message: &str, text: &str) -> Result<Value, InvalidResource> {
    let mut json = quorate_json::value(text)?;
    if let Some(named) = json.as_object_mut().and_then(|fields| fields.remove("@type"))
        && named != format!("{TYPE_PREFIX}{message}")
    {
        return Err(format!("its type must be {TYPE_PREFIX}{message}").into());
    }
    let options = SerializeOptions::new().use_proto_field_name(true);
    let written = read(message, &json)?.serialize_with_options(serde_json::value::Serializer, &options);
    written.map_err(InvalidResource::Json)
}

fn read(message: &str, json: &Value) -> Result<DynamicMessage, InvalidResource> {
    let descriptor = POOL.get_message_by_name(message).ok_or_else(|| format!("there is no message {message}"))?;
    DynamicMessage::deserialize(descriptor, json).map_err(InvalidResource::Json)
}

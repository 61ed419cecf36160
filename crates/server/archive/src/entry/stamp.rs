//! The two indices that most entries have.

use quorate_base::msgpack::Value;
use quorate_state::{Index, Stamp};

pub(super) fn read_stamp(name: &[u8], value: &Value<'_>, stamp: &mut Stamp) {
    let index: Index = value.unsigned();
    match name {
        b"CreateIndex" => stamp.created = index,
        b"ModifyIndex" => stamp.modified = index,
        _ => {}
    }
}

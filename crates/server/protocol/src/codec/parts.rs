//! The parts of catalog entries, which all formats store as JSON text.

use quorate_mesh::parts::{self, Schema};
use quorate_state::Part;

use super::wire::{Malformed, Reader, Wire, Writer, put_bytes};

impl<T: Schema> Wire for Part<T> {
    fn put(&self, out: &mut Writer<'_>) {
        put_bytes(self.stored().as_bytes(), out);
    }

    fn take(from: &mut Reader<'_>) -> Result<Self, Malformed> {
        Box::<str>::take(from).map(parts::read)
    }
}

//! What one node sends to another: greetings and frames. Whatever can be read is written and read again unchanged.

#![no_main]

use libfuzzer_sys::fuzz_target;
use quorate_peer::wire::{Frame, Greeting, GreetingHead};

fuzz_target!(|bytes: &[u8]| {
    let mut rest = bytes;
    while let Ok(Some((frame, length))) = Frame::read(rest) {
        let mut again = Vec::new();
        frame.put(&mut again);
        assert_eq!(Frame::read(&again), Ok(Some((frame, again.len()))));
        rest = &rest[length..];
    }
    if let Some(greeting) = greeting(bytes) {
        // Fields that this release doesn't know are lost.
        assert_eq!(self::greeting(&greeting.bytes()), Some(greeting));
    }
});

fn greeting(bytes: &[u8]) -> Option<Greeting> {
    let (head, fields) = bytes.split_first_chunk()?;
    let head = GreetingHead::read(*head).ok()?;
    Greeting::read(head, fields.get(..head.length)?).ok()
}

//! What servers answer to HTTP checks: heads, compressed and plain bodies, and redirects.

#![no_main]

use libfuzzer_sys::fuzz_target;
use quorate_agent::run::read_http_answer;

fn read(answer: Vec<u8>) {
    let runtime = tokio::runtime::Builder::new_current_thread().build().expect("a runtime");
    let _ = runtime.block_on(read_http_answer(answer));
}

fuzz_target!(|bytes: &[u8]| {
    read(bytes.to_vec());
    // Also try the input after valid heads, since a fuzzer seldom finds one.
    read([b"HTTP/1.1 302 x\r\nContent-Length: 0\r\nLocation: ", bytes, b"\r\n\r\n"].concat());
    read([b"HTTP/1.1 200 OK\r\nContent-Encoding: gzip\r\n\r\n", bytes].concat());
});

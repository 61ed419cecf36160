//! Reads the headers of a record.
//!
//! It needs `unsafe`, because the client's own accessor panics on a name that is not UTF-8. Brokers accept such names,
//! so one record would stop a pipeline for good.
#![allow(unsafe_code, reason = "see above")]

use std::ffi::CStr;
use std::{ptr, slice};

use bytes::Bytes;
use rdkafka::bindings::{rd_kafka_header_get_all, rd_kafka_message_headers};
use rdkafka::message::BorrowedMessage;
use rdkafka::types::RDKafkaRespErr::RD_KAFKA_RESP_ERR_NO_ERROR as OK;

pub(super) fn headers(message: &BorrowedMessage<'_>) -> Vec<(String, Option<Bytes>)> {
    let mut list = ptr::null_mut();
    // SAFETY: The message is alive, and owns the list.
    if unsafe { rd_kafka_message_headers(message.ptr(), &raw mut list) } != OK {
        return Vec::new();
    }
    let header = |index| {
        let mut name = ptr::null();
        let mut value = ptr::null();
        let mut len = 0;
        // SAFETY: The call checks the index. If it succeeds, the name ends with a zero, and the value is null or has
        // `len` bytes. Both live as long as the message.
        unsafe {
            (rd_kafka_header_get_all(list, index, &raw mut name, &raw mut value, &raw mut len) == OK).then(|| {
                let value = (!value.is_null()).then(|| slice::from_raw_parts(value.cast::<u8>(), len));
                (CStr::from_ptr(name).to_string_lossy().into_owned(), value.map(Bytes::copy_from_slice))
            })
        }
    };
    (0..).map_while(header).collect()
}

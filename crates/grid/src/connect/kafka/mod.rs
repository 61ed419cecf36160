//! Reads and writes topics of Apache Kafka, through librdkafka.
//!
//! | feature | adds | the build needs |
//! |---|---|---|
//! | `kafka` | this module, with gzip, snappy, lz4 and SASL PLAIN | C and C++ compilers, `make` |
//! | `kafka-tls` | TLS, and SASL SCRAM and OAUTHBEARER | OpenSSL's headers, `pkg-config` |
//! | `kafka-zstd` | zstd | nothing more |
//!
//! ```
//! use quorate_grid::connect::kafka::{Kafka, KafkaSink, KafkaSource, Record};
//!
//! let kafka = Kafka::new("kafka-1:9093,kafka-2:9093")
//!     .set("security.protocol", "SASL_SSL")
//!     .set("sasl.mechanism", "SCRAM-SHA-512")
//!     .set("sasl.username", "grid")
//!     .set("sasl.password", "secret");
//! let source = KafkaSource::follow(&kafka, "clicks");
//! let sink = KafkaSink::new(&kafka, "visits", "visits-1", |(user, json): (String, String)| Record::keyed(user, json));
//! ```

mod client;
mod ends;
mod errors;
mod fetcher;
mod fingerprint;
mod headers;
mod identity;
mod oauth;
mod offsets;
mod partitions;
mod sink;
mod source;
mod topic_id;
mod transactions;

pub use self::client::Kafka;
pub use self::oauth::OAuthToken;
pub use self::sink::KafkaSink;
pub use self::source::{KafkaPosition, KafkaSource};
pub use self::transactions::Rejected;
pub use crate::records::kafka::{Message, Record};

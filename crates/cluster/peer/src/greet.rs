//! Reads and writes greetings.

use std::io;

use quorate_base::network::Stream;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::wire::{GREETING_HEAD_BYTES, Greeting, GreetingHead, Malformed};

/// Why there is no greeting.
#[derive(Debug, thiserror::Error)]
pub(crate) enum GreetError {
    #[error("{}", quorate_tls::explain(.0))]
    Tls(rustls::Error),
    #[error("it closed the connection without sending anything")]
    Closed,
    #[error("{0}")]
    Broken(io::Error),
    #[error(transparent)]
    Malformed(#[from] Malformed),
}

impl From<io::Error> for GreetError {
    fn from(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::UnexpectedEof {
            return Self::Closed;
        }
        // The library wraps its errors. A certificate that the other side refuses is reported by the first read.
        match quorate_tls::tls_error(&error) {
            Some(error) => Self::Tls(error.clone()),
            None => Self::Broken(error),
        }
    }
}

/// Reads a greeting, and not a byte more.
pub(crate) async fn read(stream: &mut Box<dyn Stream>) -> Result<Greeting, GreetError> {
    let mut head = [0; GREETING_HEAD_BYTES];
    stream.read_exact(&mut head).await?;
    let head = GreetingHead::read(head)?;
    let mut fields = vec![0; head.length];
    stream.read_exact(&mut fields).await?;
    Ok(Greeting::read(head, &fields)?)
}

/// Writes a greeting after `prefix`, in one go.
pub(crate) async fn write(stream: &mut Box<dyn Stream>, prefix: &[u8], greeting: &Greeting) -> io::Result<()> {
    let mut bytes = prefix.to_vec();
    bytes.extend(greeting.bytes());
    stream.write_all(&bytes).await?;
    stream.flush().await
}

//! A message with what travels beside it.

use std::collections::BTreeMap;

use tracing::Span;

use crate::pid::Pid;

/// Texts by name that travel beside a message, also to other nodes.
pub type Headers = BTreeMap<String, String>;

static NO_HEADERS: Headers = Headers::new();

/// A message with an optional sender and headers. One that has neither costs no allocation.
///
/// ```
/// use quorate_actor::Envelope;
///
/// let envelope = Envelope::new("hello").with_header("tenant", "acme");
/// assert_eq!(envelope.headers()["tenant"], "acme");
/// ```
#[derive(Clone, Debug)]
pub struct Envelope<M> {
    /// The message.
    pub message: M,
    pub(crate) label: Label,
}

/// All of an envelope but the message.
#[derive(Clone, Debug, Default)]
pub(crate) struct Label(Option<Box<Fields>>);

#[derive(Clone, Debug, Default)]
struct Fields {
    sender: Option<Pid>,
    headers: Headers,
    /// The span in which it was sent, if the receiver is traced.
    span: Option<Span>,
    /// If the receiver's own timer has sent it: how many of its states had ended when the timer was set.
    generation: Option<u64>,
    /// The receiver has sent it to itself while it was starting.
    is_from_start: bool,
    origin: Option<Origin>,
}

/// Where a message comes from. Noting it costs an allocation, so that is done only where the receiver needs it to stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// Somebody who has the local address of a virtual actor with children. Mostly it is a child.
    Local,
    /// The receiver, during a shutdown.
    Itself,
    /// A repeating timer of the receiver, before a shutdown.
    Ticker,
}

impl Label {
    pub(crate) fn origin(&self) -> Option<Origin> {
        self.0.as_ref()?.origin
    }

    pub(crate) fn set_origin(&mut self, origin: Origin) {
        self.fields().origin = Some(origin);
    }

    /// A copy that a shutdown neither drops nor sets aside.
    pub(crate) fn for_stash(&self) -> Self {
        let origin = self.origin().filter(|it| *it == Origin::Local);
        Self(self.0.as_deref().map(|fields| Box::new(Fields { origin, ..fields.clone() })))
    }

    pub(crate) fn sender(&self) -> Option<&Pid> {
        self.0.as_ref()?.sender.as_ref()
    }

    pub(crate) fn headers(&self) -> &Headers {
        self.0.as_ref().map_or(&NO_HEADERS, |fields| &fields.headers)
    }

    pub(crate) fn headers_mut(&mut self) -> &mut Headers {
        &mut self.fields().headers
    }

    pub(crate) fn span(&self) -> Option<&Span> {
        self.0.as_ref()?.span.as_ref()
    }

    pub(crate) fn note_current_span(&mut self) {
        let span = Span::current();
        if !span.is_none() {
            self.fields().span = Some(span);
        }
    }

    /// For a message that an actor has scheduled for itself.
    pub(crate) fn of_tick(generation: u64) -> Self {
        Self(Some(Box::new(Fields { generation: Some(generation), ..Fields::default() })))
    }

    /// `None` unless it is a [tick](Self::of_tick).
    pub(crate) fn generation(&self) -> Option<u64> {
        self.0.as_ref()?.generation
    }

    pub(crate) fn mark_as_from_start(&mut self) {
        self.fields().is_from_start = true;
    }

    pub(crate) fn is_from_start(&self) -> bool {
        self.0.as_ref().is_some_and(|fields| fields.is_from_start)
    }

    /// The label for a different message, which follows from this one.
    pub(crate) fn passed_on(&self) -> Self {
        Self(
            self.0.as_deref().map(|fields| {
                Box::new(Fields { generation: None, is_from_start: false, origin: None, ..fields.clone() })
            }),
        )
    }

    fn fields(&mut self) -> &mut Fields {
        self.0.get_or_insert_default()
    }
}

impl<M> Envelope<M> {
    /// An envelope without sender and headers.
    #[inline]
    pub fn new(message: M) -> Self {
        Self { message, label: Label::default() }
    }

    /// Names the sender, which the receiver finds in [`Context::sender`](crate::Context::sender).
    pub fn with_sender(mut self, sender: Pid) -> Self {
        self.label.fields().sender = Some(sender);
        self
    }

    /// Adds a header.
    pub fn with_header(mut self, name: impl Into<String>, value: impl Into<String>) -> Self {
        self.headers_mut().insert(name.into(), value.into());
        self
    }

    /// Adds headers.
    pub fn with_headers(mut self, mut headers: Headers) -> Self {
        if !headers.is_empty() {
            self.headers_mut().append(&mut headers);
        }
        self
    }

    /// The sender, if one was named.
    pub fn sender(&self) -> Option<&Pid> {
        self.label.sender()
    }

    /// The headers.
    pub fn headers(&self) -> &Headers {
        self.label.headers()
    }

    /// The headers, to change them.
    pub fn headers_mut(&mut self) -> &mut Headers {
        self.label.headers_mut()
    }

    /// Converts the message, and keeps the rest of the envelope.
    pub fn map<N>(self, convert: impl FnOnce(M) -> N) -> Envelope<N> {
        Envelope { message: convert(self.message), label: self.label }
    }
}

//! How a typed message becomes a payload and back, with its `Reply` left behind on one node and made anew on the other.

use std::any::{Any, TypeId, type_name};
use std::cell::Cell;
use std::fmt;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};

use super::Remote;
use super::codec::{Codec, CodecError, Format, Payload};
use super::name::Name;
use super::packet::{Packet, ReplyTo};
use crate::causes::Step;
use crate::failure::caught;
use crate::reply::Callback;
use crate::{AskError, DeadLetter, Reply, SendError, lock};

/// A message type that can travel between nodes. Derive it.
///
/// Each variant of an enum is a payload type of its own, with a name on the wire. A [`Reply`] stays with the asker,
/// and the receiver gets one that leads back to it. A struct is a single payload.
///
/// ```
/// use quorate_actor::Reply;
/// use quorate_actor::remote::Protocol;
///
/// #[derive(Protocol)]
/// #[protocol(name = "bank.Account")]
/// enum Account {
///     Close,                                  // "bank.Account.Close"
///     Deposit(u64),                           // "bank.Account.Deposit"
///     Balance(Reply<u64>),                    // answered with "bank.Account.Balance.Answer"
///     Withdraw {
///         cents: u64,
///         #[serde(default)]                   // older nodes don't send it
///         note: String,
///         reply: Reply<Result<(), String>>,
///     },
///     #[protocol(local)]
///     Audit(std::fs::File),                   // never leaves its node
/// }
/// ```
///
/// | in `#[protocol(..)]` | on | meaning |
/// |---|---|---|
/// | `message_pack` | type, variant | The default. Fields and answers need `Serialize` and `Deserialize`. |
/// | `json` | type, variant | The same, written as JSON. |
/// | `protobuf` | type, variant | The field and the answer are prost messages, named by `prost::Name`. |
/// | `protobuf_exact` | type, variant | The same, but [refuses](Codec::exact) a `-0.0` that would lose its sign. |
/// | `name = ".."` | type | The name of a struct, or what the variants' names start with. Default: the type's name. |
/// | `name = ".."` | variant | The whole name of the variant. |
/// | `answer = ".."` | variant | The name of its answer. |
/// | `local` | variant | Sending it to another node fails with [`SendError::Unencodable`]. |
///
/// The macro knows a reply by its spelling, `Reply<T>`, so an alias does not work. Generic types are not supported.
///
/// # Changing a protocol
/// Nodes of different versions understand each other if you only add variants, add named fields that have a default, or
/// remove named fields that have one. An old node refuses a new variant, and only that message. For all other changes,
/// see [`Registry`](super::Registry).
///
/// | to rename | do this |
/// |---|---|
/// | a module | nothing |
/// | an enum | keep its wire name: `#[protocol(name = "Account")]` |
/// | a variant | keep its wire name: `#[protocol(name = "Account.Deposit")]` |
/// | a struct | the same: `#[protocol(name = "Deposit")]`. Its name is all that tells it from other messages |
/// | a field | `#[serde(rename = "..")]` |
///
/// A message with an unknown name is refused. So declare the name of a protocol that lasts: then no refactoring changes it.
///
/// `#[serde(..)]` on a tuple's field, on a variant or on the enum itself would have no effect, so it does not compile:
///
/// ```compile_fail
/// #[derive(quorate_actor::remote::Protocol)]
/// enum Account { Deposit(u64, #[serde(default)] String) }
/// ```
///
/// ```compile_fail
/// #[derive(quorate_actor::remote::Protocol)]
/// enum Account { #[serde(alias = "Pay")] Deposit(u64) }
/// ```
///
/// ```compile_fail
/// #[derive(quorate_actor::remote::Protocol)]
/// #[serde(rename_all = "snake_case")]
/// enum Account { Deposit(u64) }
/// ```
pub trait Protocol: Sized + Send + 'static {
    /// Its messages.
    fn message_types() -> Vec<MessageType>;

    /// Turns a message into a payload.
    fn encode(self) -> Result<Encoded, CodecError>;

    /// Turns a payload into a message.
    fn decode(incoming: &Incoming<'_>) -> Result<Self, CodecError>;
}

/// An entry of the [`Registry`](super::Registry): a wire name and what it stands for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PayloadType {
    /// Its name on the wire.
    pub name: Name,
    /// How it is written.
    pub format: Format,
    /// The name of its Rust type.
    pub rust_type: &'static str,
    pub(super) id: TypeId,
}

impl PayloadType {
    pub(super) fn of<T: 'static>(codec: &Codec<T>) -> Self {
        Self { name: codec.name().clone(), format: codec.format(), rust_type: type_name::<T>(), id: TypeId::of::<T>() }
    }
}

/// One message of a [`Protocol`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MessageType {
    /// What is sent.
    pub payload: PayloadType,
    /// What comes back, if it is a request.
    pub answer: Option<PayloadType>,
}

impl MessageType {
    /// A message with this payload and no answer.
    pub fn of<T: 'static>(codec: &Codec<T>) -> Self {
        Self { payload: PayloadType::of(codec), answer: None }
    }

    /// Makes it a request.
    pub fn answered_with<T: 'static>(self, codec: &Codec<T>) -> Self {
        Self { answer: Some(PayloadType::of(codec)), ..self }
    }
}

/// What [`Protocol::encode`] returns.
pub struct Encoded {
    pub(super) payload: Payload,
    pub(super) awaited: Option<Box<dyn Awaited>>,
}

impl Encoded {
    /// A message with this value as its payload.
    pub fn new<T>(codec: &Codec<T>, value: &T) -> Result<Self, CodecError> {
        Ok(Self { payload: codec.encode(value)?, awaited: None })
    }

    /// Makes it a request. The answer is read with `codec` and goes to `reply`.
    pub fn awaiting<T: Send + 'static>(self, codec: &'static Codec<T>, reply: Reply<T>) -> Self {
        Self { awaited: Some(Box::new((codec, reply))), ..self }
    }

    /// Makes it a request whose answer goes to `reply` as it comes, without being decoded.
    pub fn awaiting_payload(self, reply: Reply<Payload>) -> Self {
        Self { awaited: Some(Box::new(reply)), ..self }
    }

    #[cfg(feature = "cluster")]
    pub(crate) fn is_request(&self) -> bool {
        self.awaited.is_some()
    }

    /// The payload alone. If it was a request, its `Reply` is dropped.
    pub fn into_payload(self) -> Payload {
        self.payload
    }
}

impl From<Payload> for Encoded {
    /// A message that is encoded already.
    fn from(payload: Payload) -> Self {
        Self { payload, awaited: None }
    }
}

/// The asker's [`Reply`], without its type.
pub(super) trait Awaited: Send {
    fn is_awaited(&self) -> bool;
    fn finish(self: Box<Self>, remote: &Remote, answer: Result<&Payload, AskError>);

    /// If the request has come to this node as a packet: its asker, whom the reply then no longer answers.
    #[cfg_attr(not(feature = "cluster"), allow(dead_code, reason = "only a cluster moves requests"))]
    fn take_asker(&self, _remote: &Remote) -> Option<ReplyTo> {
        None
    }
}

impl<T: Send> Awaited for (&'static Codec<T>, Reply<T>) {
    fn is_awaited(&self) -> bool {
        self.1.is_awaited()
    }

    fn finish(self: Box<Self>, remote: &Remote, answer: Result<&Payload, AskError>) {
        let (codec, reply) = *self;
        let payload = match answer {
            Ok(payload) => payload,
            Err(error) => return finish(remote, || reply.fail(error)),
        };
        let decode = || codec.decode(remote.upgraded(payload)?.as_ref().unwrap_or(payload));
        match remote.attempt(Step::Answer, remote.node(), decode) {
            Some(value) => finish(remote, || reply.send(value)),
            None => finish(remote, || reply.fail(lose_answer(remote, remote.node(), codec, SendError::Undecodable))),
        }
    }

    fn take_asker(&self, remote: &Remote) -> Option<ReplyTo> {
        let Answering { debt, codec } = self.1.callback::<Answering<T>>()?;
        // A reply may have been put into a different request, whose answer the asker could not read.
        let is_same = codec.name() == self.0.name() && Arc::ptr_eq(&debt.remote.0, &remote.0);
        (is_same && debt.close()).then(|| debt.to.clone())
    }
}

impl Awaited for Reply<Payload> {
    fn is_awaited(&self) -> bool {
        Reply::is_awaited(self)
    }

    fn finish(self: Box<Self>, remote: &Remote, answer: Result<&Payload, AskError>) {
        finish(remote, || Reply::finish(*self, answer.cloned()));
    }
}

/// A reply may call a user's code, which must not take the connection's task with it.
#[inline(always)]
fn finish(remote: &Remote, reply: impl FnOnce()) {
    if let Err(failure) = caught(reply) {
        remote.warn(format_args!("the receiver of an answer failed: {failure}"));
    }
}

/// The request has been handled, so the asker must not hear that it was not delivered.
fn lose_answer<T>(remote: &Remote, asker: &Name, codec: &Codec<T>, reason: SendError) -> AskError {
    remote.system().dead_letter(DeadLetter::new(asker, codec.name().to_string(), reason));
    AskError::Unanswered
}

/// What [`Protocol::decode`] is given.
pub struct Incoming<'a> {
    remote: &'a Remote,
    payload: &'a Payload,
    reply_to: Option<&'a ReplyTo>,
    debt: Cell<Option<Arc<Debt>>>,
}

impl<'a> Incoming<'a> {
    /// `payload` is the packet's, or its upgrade.
    pub(super) fn new(remote: &'a Remote, packet: &'a Packet, payload: &'a Payload) -> Self {
        Self { remote, payload, reply_to: packet.reply_to.as_ref(), debt: Cell::new(None) }
    }

    pub(super) fn into_debt(self) -> Option<Arc<Debt>> {
        self.debt.into_inner()
    }

    /// The payload, after aliases and upgrades.
    pub fn payload(&self) -> &Payload {
        self.payload
    }

    /// The value, or `None` if the payload has a different name.
    #[inline]
    pub fn read<T>(&self, codec: &Codec<T>) -> Result<Option<T>, CodecError> {
        self.payload.type_name.is(codec.name()).then(|| codec.decode(self.payload)).transpose()
    }

    /// The way back to the asker. If nobody waits for an answer, it leads nowhere.
    pub fn reply<T: 'static>(&self, codec: &'static Codec<T>) -> Reply<T> {
        let Some(to) = self.reply_to else { return Reply::from_fn(drop) };
        let debt = self.debt.take().unwrap_or_else(|| Debt::new(self.remote, to));
        self.debt.set(Some(debt.clone()));
        Reply::from_callback(Answering { debt, codec })
    }

    /// The error for a payload that is not part of the protocol `P`.
    pub fn unexpected<P>(&self) -> CodecError {
        CodecError::Unexpected { expected: Name::from_static(type_name::<P>()), got: self.payload.type_name.clone() }
    }
}

/// What is behind the `Reply` of a request that has come as a packet.
struct Answering<T: 'static> {
    debt: Arc<Debt>,
    codec: &'static Codec<T>,
}

impl<T> Callback<T> for Answering<T> {
    fn call(&mut self, outcome: Result<T, AskError>) {
        match outcome {
            Ok(value) => self.debt.settle(self.codec, &value),
            Err(AskError::Unanswered) => {}
            Err(error) => self.debt.explain(error),
        }
    }

    fn as_any(&self) -> Option<&dyn Any> {
        Some(self)
    }
}

/// An answer that this node owes. If it is dropped unpaid, the ask fails.
///
/// The `Reply` shares it with whoever delivers the request. A mailbox that refuses a message drops its `Reply` first,
/// and only then says why. This way the asker still learns the reason.
pub(super) struct Debt {
    remote: Remote,
    to: ReplyTo,
    is_open: AtomicBool,
    /// Why there will be no answer. It is boxed, since it is rare.
    reason: Mutex<Option<Box<AskError>>>,
}

impl Debt {
    fn new(remote: &Remote, to: &ReplyTo) -> Arc<Self> {
        Arc::new(Self {
            remote: remote.clone(),
            to: to.clone(),
            is_open: AtomicBool::new(true),
            reason: Mutex::new(None),
        })
    }

    /// Whether it was open. Whoever closes it has to answer.
    #[inline]
    pub(super) fn close(&self) -> bool {
        self.is_open.swap(false, Relaxed)
    }

    fn settle<T>(&self, codec: &Codec<T>, value: &T) {
        let Self { remote, to, .. } = self;
        if self.close() {
            let payload = remote.attempt(Step::Answer, &to.asker.node, || codec.encode(value));
            remote.answer_to(
                to,
                payload.ok_or_else(|| lose_answer(remote, &to.asker.node, codec, SendError::Unencodable)),
            );
        }
    }

    /// Says why there will be no answer.
    pub(super) fn explain(&self, error: AskError) {
        *lock(&self.reason) = Some(Box::new(error));
    }
}

impl Drop for Debt {
    fn drop(&mut self) {
        if *self.is_open.get_mut() {
            let reason = lock(&self.reason).take();
            self.remote.answer_to(&self.to, Err(reason.map_or(AskError::Unanswered, |it| *it)));
        }
    }
}

impl fmt::Debug for Encoded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Encoded").field("payload", &self.payload).finish_non_exhaustive()
    }
}

impl fmt::Debug for Incoming<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Incoming").field("payload", &self.payload).finish_non_exhaustive()
    }
}

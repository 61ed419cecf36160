//! A request that knows the type of its reply, and the macro that declares requests.

use std::net::IpAddr;

use futures_util::FutureExt as _;

use super::{Body, Reply, Request};
use crate::caller::Caller;
use crate::error::Refusal;

/// A request whose reply is an `R`. [`calls`](crate::calls) has one function for each kind.
#[derive(Debug)]
#[must_use]
pub struct Call<R> {
    request: Request,
    reader: ReplyReader<R>,
}

/// Takes the `R` out of a reply. A node of any release may have sent that, so its kind is checked.
#[derive(Debug)]
pub struct ReplyReader<R>(fn(Reply) -> Option<R>);

impl<R> ReplyReader<R> {
    /// Fails if the reply doesn't belong to the request.
    pub fn read(&self, reply: Reply) -> Result<R, Refusal> {
        self.0(reply).ok_or_else(Refusal::wrong_reply)
    }
}

impl<R> Clone for Call<R> {
    fn clone(&self) -> Self {
        Self { request: self.request.clone(), reader: ReplyReader(self.reader.0) }
    }
}

impl<R> Call<R> {
    /// An anonymous request to the node's own datacenter.
    pub(crate) fn new(body: impl Into<Body>, read: fn(Reply) -> Option<R>) -> Self {
        Self { request: Request::local(body.into()), reader: ReplyReader(read) }
    }

    /// Sets the caller.
    pub fn by(mut self, caller: Caller) -> Self {
        self.request.caller = caller;
        self
    }

    /// Sets the datacenter that is asked.
    pub fn to(mut self, datacenter: &str) -> Self {
        self.request.datacenter = datacenter.into();
        self
    }

    /// Sets the [source address](Request::client).
    pub fn charged_to(mut self, client: Option<IpAddr>) -> Self {
        self.request.client = client;
        self
    }

    /// Sends a request that is meant for the LAN pool to a server's WAN pool instead.
    pub fn in_wan_pool(mut self) -> Self {
        if let Body::Pool(request) = self.request.body {
            self.request.body = crate::PoolRequest::Wan(request.into()).into();
        }
        self
    }

    /// Has `send` deliver the request, and reads the reply.
    pub fn via<Sent, E>(self, send: impl FnOnce(Request) -> Sent) -> impl Future<Output = Result<R, E>>
    where
        Sent: Future<Output = Result<Reply, E>>,
        E: From<Refusal>,
    {
        let Self { request, reader } = self;
        send(request).map(move |reply| Ok(reader.read(reply?)?))
    }

    /// Splits the call, for a sender that has to look at the request or the reply itself.
    pub fn split(self) -> (Request, ReplyReader<R>) {
        (self.request, self.reader)
    }
}

/// Declares an enum of requests. Each variant says all that there is to know about it, except its bytes:
///
/// ```text
/// RenewSession(id: SessionId) => {
///     call: renew_session -> Option<Arc<Session>> = Reply::Session(session) => session,
///     rules: Rules::new(Idempotent, Unlimited, Data, Leader, Need::Session(*id)),
/// }
/// ```
///
/// - `call` becomes a function in [`calls`](crate::calls), which takes the variant's fields. It names the type of the
///   reply, and where that is found in a [`Reply`]. For a boxed reply, write `PATTERN in VARIANT`.
/// - `rules` are the request's [`Rules`](super::Rules). They see its fields by reference.
macro_rules! requests {
    (
        $(#[$meta:meta])*
        pub enum $name:ident {$(
            $(#[$doc:meta])*
            $variant:ident
            $(( $($part:ident: $part_type:ty),+ ))?
            $({ $($(#[$field_doc:meta])* $field:ident: $field_type:ty,)+ })?
            => {
                $(call: $call:ident -> $reply:ty = $pattern:pat $(in $outer:ident)? => $value:expr,)?
                rules: $rules:expr,
            }
        )+}
    ) => {
        $(#[$meta])*
        pub enum $name {$(
            $(#[$doc])*
            $variant $(( $($part_type),+ ))? $({ $($(#[$field_doc])* $field: $field_type),+ })?,
        )+}

        impl $name {
            /// How the request is admitted, limited and retried.
            #[allow(unused_variables, reason = "most rules don't depend on the fields")]
            #[inline]
            pub fn rules(&self) -> $crate::Rules<'_> {
                #[allow(unused_imports, reason = "each table uses some of them")]
                use $crate::{CheckedBy::*, Effect::*, Limit::*, Need, Rules, Scope::*};
                match self {
                    $(Self::$variant $(( $($part),+ ))? $({ $($field),+ })? => $rules,)+
                }
            }
        }

        pub(crate) mod calls {
            use super::*;

            $($crate::request::requests! {
                @call [$(#[$doc])*]
                [$($($part: $part_type),+)? $($($field: $field_type),+)?]
                [$name::$variant $(( $($part),+ ))? $({ $($field),+ })?]
                $($call -> $reply = $pattern $(in $outer)? => $value)?
            })+
        }
    };
    (@call $docs:tt $parameters:tt $request:tt) => {};
    (
        @call [$($docs:tt)*] [$($parameters:tt)*] [$request:expr]
        $call:ident -> $reply:ty = $pattern:pat $(in $outer:ident)? => $value:expr
    ) => {
        $($docs)*
        pub fn $call($($parameters)*) -> $crate::Call<$reply> {
            $crate::Call::new($request, |reply| {
                $(
                    let $crate::Reply::$outer(boxed) = reply else { return None };
                    let reply = *boxed;
                )?
                if let $pattern = reply { Some($value) } else { None }
            })
        }
    };
}

pub(crate) use requests;

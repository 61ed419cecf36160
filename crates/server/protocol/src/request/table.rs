//! The macro that declares requests.

/// Declares an enum of requests. Each variant says all that there is to know about it:
///
/// ```text
/// RenewSession(id: SessionId) => {
///     tag: 4,
///     call: renew_session -> Option<Arc<Session>> = Reply::Session(session) => session,
///     rules: Rules::new(Idempotent, Unlimited, Data, Leader, Need::Session(*id)),
/// }
/// ```
///
/// - `tag` is its first byte between nodes, and the fields follow in order. So neither may ever change. A request that
///   was added later names its first format: `tag: 28 since 18`. An enum that is never sent has no tags.
/// - `call` becomes a function in [`calls`](crate::calls), which takes the variant's fields. It names the type of the
///   reply, and where that is found in a [`Reply`]. For a boxed reply, write `PATTERN in VARIANT`.
/// - `consistency` is the field that lets a read be stale, or the inner request that has it.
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
                $(tag: $tag:literal $(since $since:literal)?,)?
                $(call: $call:ident -> $reply:ty = $pattern:pat $(in $outer:ident)? => $value:expr,)?
                $(consistency: $consistency:expr,)?
                rules: $rules:expr,
            }
        )+}
    ) => {
        $(#[$meta])*
        pub enum $name {$(
            $(#[$doc])*
            $variant $(( $($part_type),+ ))? $({ $($(#[$field_doc])* $field: $field_type),+ })?,
        )+}

        #[allow(unused_variables, reason = "most entries don't depend on the fields")]
        impl $name {
            /// How the request is admitted, limited and retried.
            #[inline]
            pub fn rules(&self) -> $crate::Rules<'_> {
                #[allow(unused_imports, reason = "each table uses some of them")]
                use $crate::{CheckedBy::*, Effect::*, Limit::*, Need, Rules, Scope::*};
                match self {
                    $(Self::$variant $(( $($part),+ ))? $({ $($field),+ })? => $rules,)+
                }
            }

            /// Upgrades a stale read to default consistency.
            pub fn demand_newest(&mut self) {
                match self {
                    $(Self::$variant $(( $($part),+ ))? $({ $($field),+ })? => { $($consistency.demand_newest();)? })+
                }
            }
        }

        requests! {
            @wire $name
            $([$($tag $(since $since)?)?] [$variant $(( $($part),+ ))? $({ $($field),+ })?])+
        }

        pub(crate) mod calls {
            use super::*;

            $(requests! {
                @call [$(#[$doc])*]
                [$($($part: $part_type),+)? $($($field: $field_type),+)?]
                [$name::$variant $(( $($part),+ ))? $({ $($field),+ })?]
                $($call -> $reply = $pattern $(in $outer)? => $value)?
            })+
        }
    };
    (@wire $name:ident $([] $variant:tt)+) => {};
    (@wire $name:ident $([$tag:literal $(since $since:literal)?] [$($variant:tt)+])+) => {
        use $crate::codec::wire::{Malformed, Reader, Wire, Writer};
        $crate::codec::wire::wire_enum!($name { $($tag = $($variant)+ $(since $since)?),+ });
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

pub(super) use requests;
